/** The API server, or a proxy in its place, has responded. So the cause is not the network. */
export class TlsError extends Error {}

/** OpenSSL's results of verifying a certificate, and failures of the handshake. */
const tlsErrorCodes = /CERT|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$|^PATH_LENGTH_EXCEEDED$|^ERR_(TLS|SSL)_|^EPROTO$/;

/** Returns any other error as it is. */
export function nameTlsError(error: NodeJS.ErrnoException): Error {
  if (!tlsErrorCodes.test(error.code ?? "")) return error;

  return new TlsError(`TLS error in the connection to the API server: ${error.message.trim()}`, { cause: error });
}
