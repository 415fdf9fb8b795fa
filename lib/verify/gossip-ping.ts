import { createCipheriv, randomBytes } from "crypto";

/**
 * Message type 0 (ping), then `{"SeqNo": 1}` in MessagePack. Any member acknowledges a ping without a node name, to the
 * address that it came from. It does not change the member list.
 */
const ping = Buffer.concat([Buffer.of(0x00, 0x81, 0xa5), Buffer.from("SeqNo"), Buffer.of(0x01)]);

/** AES-GCM without padding. */
const encryptionVersion = 1;

/**
 * Encodes a UDP packet that a Consul agent or server answers on its gossip port (`net.go` and `security.go` in
 * hashicorp/memberlist). The packet does not reveal the key.
 * @param gossipKey in base64. Undefined if gossip is not encrypted.
 */
export function encodeGossipPing(gossipKey: string | undefined): Buffer {
  if (gossipKey === undefined) return ping;

  const key = Buffer.from(gossipKey, "base64");
  const nonce = randomBytes(12);
  const cipher = createCipheriv(`aes-${key.length * 8}-gcm` as "aes-256-gcm", key, nonce);
  const ciphertext = Buffer.concat([cipher.update(ping), cipher.final()]);

  return Buffer.concat([Buffer.of(encryptionVersion), nonce, ciphertext, cipher.getAuthTag()]);
}
