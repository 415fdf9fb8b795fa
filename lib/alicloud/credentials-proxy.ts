// Some providers of @alicloud/credentials send HTTPS requests of their own: to STS, CloudSSO, OAuth or a credentials
// URI. The library has no proxy option, but each such provider has a replaceable `doRequest` field. That field is not
// public API, so the library's version is pinned and a unit test covers it.

import type { CredentialsProvider } from "@alicloud/credentials";
import { stringify } from "querystring";
import { HttpsResponse, sendHttps, usesHttpsProxy } from "./https";

interface ProviderRequest {
  readonly method: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly bodyForm?: Readonly<Record<string, string>>;
  toRequestURL(): string;
}

interface ProviderInternals {
  doRequest?: (request: ProviderRequest) => Promise<HttpsResponse>;
  /** In the CLI profile provider: creates the provider for a profile, and recursively for its source profile. */
  getCredentialsProvider?: (configuration: object, profile: string) => CredentialsProvider;
}

/** Makes one provider object, and the providers it delegates to, honor HTTPS_PROXY. No other object is affected. */
export function enableProxy<T extends CredentialsProvider>(provider: T): T {
  const internals = provider as ProviderInternals;
  const { doRequest, getCredentialsProvider } = internals;

  if (doRequest) {
    internals.doRequest = (request) => (usesHttpsProxy(request.toRequestURL()) ? send(request) : doRequest(request));
  }
  if (getCredentialsProvider) {
    internals.getCredentialsProvider = (...args) => enableProxy(getCredentialsProvider.apply(provider, args));
  }
  return provider;
}

function send(request: ProviderRequest): Promise<HttpsResponse> {
  const { method, bodyForm = {} } = request;
  const url = request.toRequestURL();
  if (Object.keys(bodyForm).length === 0) return sendHttps({ url, method, headers: request.headers ?? {} });

  const headers = { "Content-Type": "application/x-www-form-urlencoded", ...request.headers };
  return sendHttps({ url, method, headers, body: stringify(bodyForm) });
}
