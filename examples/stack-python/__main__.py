"""An application that uses the Consul stack's outputs, in Python."""

import pulumi
from pulumi_kubernetes.apps.v1 import Deployment

NAME = "orders"

config = pulumi.Config()
image = config.require("image")
consul = pulumi.StackReference(config.require("consulStack"))


def access_of(apps):
    """Returns what `orders` needs to reach Consul: its container environment and its token's accessor ID."""
    access = (apps or {}).get(NAME)
    if access is None:
        raise Exception(f'the Consul stack has no token for "{NAME}": add it to consul:apps there')
    if "environment" not in access:
        raise Exception(f'the Consul stack gives no environment for "{NAME}": run `pulumi up` there with this release')
    return access


def pod_spec_of(access):
    """With the controller, a rollout waits until the new pod passes in Consul, and a terminating pod keeps serving."""
    controller = access.get("controller", {"pod": {}, "container": {}})
    container = {"name": NAME, "image": image, "env": access["environment"], **controller["container"]}
    container["readinessProbe"] = {"httpGet": {"path": "/health/ready", "port": 8080}}
    return {"automountServiceAccountToken": False, "containers": [container], **controller["pod"]}


access = consul.get_output("apps").apply(access_of)
labels = {"app.kubernetes.io/name": NAME}

Deployment(
    NAME,
    metadata={"name": NAME, "namespace": config.require("namespace"), "labels": labels},
    spec={
        "replicas": 3,
        "selector": {"match_labels": labels},
        "template": {
            # Rotating the token triggers a rolling restart of the pods.
            "metadata": {"labels": labels, "annotations": {"consul-token": access["accessorId"]}},
            "spec": access.apply(pod_spec_of),
        },
    },
)
