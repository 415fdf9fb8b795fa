// An application that uses the Consul stack's outputs, in Go.
package main

import (
	"encoding/json"
	"fmt"

	appsv1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/apps/v1"
	corev1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/core/v1"
	metav1 "github.com/pulumi/pulumi-kubernetes/sdk/v4/go/kubernetes/meta/v1"
	"github.com/pulumi/pulumi/sdk/v3/go/pulumi"
	"github.com/pulumi/pulumi/sdk/v3/go/pulumi/config"
)

const name = "orders"

func main() {
	pulumi.Run(program)
}

func program(ctx *pulumi.Context) error {
	conf := config.New(ctx, "")
	consul, err := pulumi.NewStackReference(ctx, conf.Require("consulStack"), nil)
	if err != nil {
		return err
	}
	apps := consul.GetOutput(pulumi.String("apps"))
	image := conf.Require("image")
	podSpec := apps.ApplyT(func(apps interface{}) (*corev1.PodSpec, error) {
		return podSpecOf(apps, image)
	}).(corev1.PodSpecPtrOutput)
	// The token's accessor ID. Rotating the token triggers a rolling restart of the pods.
	accessor := apps.ApplyT(accessorOf).(pulumi.StringOutput)
	labels := pulumi.StringMap{"app.kubernetes.io/name": pulumi.String(name)}
	metadata := metav1.ObjectMetaArgs{
		Name:      pulumi.String(name),
		Namespace: pulumi.String(conf.Require("namespace")),
		Labels:    labels,
	}
	_, err = appsv1.NewDeployment(ctx, name, &appsv1.DeploymentArgs{
		Metadata: metadata,
		Spec: appsv1.DeploymentSpecArgs{
			Replicas: pulumi.Int(3),
			Selector: metav1.LabelSelectorArgs{MatchLabels: labels},
			Template: corev1.PodTemplateSpecArgs{
				Metadata: metav1.ObjectMetaArgs{
					Labels:      labels,
					Annotations: pulumi.StringMap{"consul-token": accessor},
				},
				Spec: podSpec,
			},
		},
	})
	return err
}

// accessOf finds the application in the `apps` output.
func accessOf(apps interface{}) (map[string]interface{}, error) {
	all, _ := apps.(map[string]interface{})
	app, ok := all[name].(map[string]interface{})
	if !ok {
		return nil, fmt.Errorf("the Consul stack has no token for %q: add it to consul:apps there", name)
	}
	if _, ok := app["environment"].([]interface{}); !ok {
		return nil, fmt.Errorf("the Consul stack gives no environment for %q: run `pulumi up` there with this release", name)
	}
	return app, nil
}

// podSpecOf returns the pod's spec. If the Consul stack has a controller, a rollout waits until the new pod passes in
// Consul, and a terminating pod keeps serving for a while.
func podSpecOf(apps interface{}, image string) (*corev1.PodSpec, error) {
	app, err := accessOf(apps)
	if err != nil {
		return nil, err
	}
	// The outputs are in pod spec format, so they decode into the SDK's types.
	var access struct {
		Environment []corev1.EnvVar
		Controller  struct {
			Pod       corev1.PodSpec
			Container corev1.Container
		}
	}
	encoded, err := json.Marshal(app)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(encoded, &access); err != nil {
		return nil, err
	}
	spec, container := access.Controller.Pod, access.Controller.Container
	container.Name, container.Image, container.Env = name, &image, access.Environment
	container.ReadinessProbe = &corev1.Probe{
		HttpGet: &corev1.HTTPGetAction{Path: pulumi.StringRef("/health/ready"), Port: 8080},
	}
	spec.AutomountServiceAccountToken = pulumi.BoolRef(false)
	spec.Containers = []corev1.Container{container}
	return &spec, nil
}

func accessorOf(apps interface{}) (string, error) {
	app, err := accessOf(apps)
	if err != nil {
		return "", err
	}
	accessor, _ := app["accessorId"].(string)
	return accessor, nil
}
