import { deepEqual } from "assert/strict";
import { readScript, stripComments } from "../../../../lib/consul/scripts";
import { buildAppEnv } from "../../../support/local/app-pod";
import {
  classifiedProperties,
  detectedProperties,
  followedProperties,
  setProperties,
} from "../../../support/fixtures/spring-properties";

describe("the Spring properties that an application may have set", () => {
  const variables = [...buildAppEnv("orders", "heartbeat"), ...buildAppEnv("orders", "http-check")];

  it("are classified once each", () => {
    deepEqual(classifiedProperties, [...new Set(classifiedProperties)]);
  });

  it("have a variable if they count as set", () => {
    const toVariable = (property: string) => property.replaceAll("-", "").replaceAll(".", "_").toUpperCase();
    const missing = setProperties.filter((property) => !variables.some(({ name }) => name === toVariable(property)));

    deepEqual(missing, []);
  });

  it("have a placeholder if they count as followed", () => {
    const missing = followedProperties.filter((property) => !JSON.stringify(variables).includes(`\${${property}`));

    deepEqual(missing, []);
  });

  it("are named by the startup probe if they count as detected", () => {
    const script = stripComments(readScript("host/app-pod/pod-hook.sh"));
    const messages = script.replaceAll("$discovery", "spring.cloud.consul.discovery");
    const missing = [...detectedProperties].filter(([, text]) => !messages.includes(text));

    deepEqual(missing, []);
  });
});
