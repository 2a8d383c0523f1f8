/**
 * Gossip encryption: AES-GCM with a keyring whose first key encrypts and any key decrypts. Supports both encryption
 * versions (0 pads to 16 bytes, 1 does not). Source: docs/internals/memberlist.md.
 */
import { createCipheriv, createDecipheriv } from 'node:crypto'
import { GossipError } from './structs.ts'

export const NONCE_BYTES = 12
const TAG_BYTES = 16
const BLOCK_BYTES = 16
/** Bytes added by encryption version 1, which every Consul 1.8 agent supports: version byte, nonce and tag. */
export const SEAL_BYTES = 1 + NONCE_BYTES + TAG_BYTES

const CIPHERS: Record<number, 'aes-128-gcm' | 'aes-192-gcm' | 'aes-256-gcm'> = {
  16: 'aes-128-gcm',
  24: 'aes-192-gcm',
  32: 'aes-256-gcm',
}

/** Keys in order; the first is the primary one. */
export interface Keyring {
  readonly keys: readonly Uint8Array[]
}

export function isKeySize(bytes: number): boolean {
  return CIPHERS[bytes] !== undefined
}

const NO_DATA = new Uint8Array(0)

/**
 * @param nonce 12 bytes, never reused with the same key
 * @param data additional authenticated data, such as a stream's header
 * @param version 0 or 1
 */
export function seal(
  key: Uint8Array,
  nonce: Uint8Array,
  plain: Uint8Array,
  data: Uint8Array = NO_DATA,
  version = 1,
): Uint8Array {
  const padding = version === 0 ? BLOCK_BYTES - (plain.length % BLOCK_BYTES) : 0
  const cipher = createCipheriv(cipherOf(key), key, nonce)
  if (data.length > 0) cipher.setAAD(data)
  const out = Buffer.allocUnsafe(SEAL_BYTES + plain.length + padding)
  out[0] = version
  out.set(nonce, 1)
  let at = 1 + NONCE_BYTES
  for (const part of [
    cipher.update(plain),
    cipher.update(new Uint8Array(padding).fill(padding)),
    cipher.final(),
    cipher.getAuthTag(),
  ]) {
    out.set(part, at)
    at += part.length
  }
  return out
}

/** Returns the length of `seal`'s output. */
export function sealedLength(plainLength: number): number {
  return plainLength + SEAL_BYTES
}

/** @throws GossipError if no key decrypts it */
export function unseal(ring: Keyring, sealed: Uint8Array, data: Uint8Array = NO_DATA): Uint8Array {
  const version = sealed[0]
  if (version === undefined) throw new GossipError('Cannot decrypt empty payload')
  if (version > 1) throw new GossipError(`Unsupported encryption version ${version}`)
  const minLength = SEAL_BYTES + (version === 0 ? BLOCK_BYTES : 0)
  if (sealed.length < minLength) throw new GossipError(`Payload is too small to decrypt: ${sealed.length}`)
  const nonce = sealed.subarray(1, 1 + NONCE_BYTES)
  const body = sealed.subarray(1 + NONCE_BYTES, sealed.length - TAG_BYTES)
  const tag = sealed.subarray(sealed.length - TAG_BYTES)
  for (const key of ring.keys) {
    const plain = openWith(key, nonce, body, tag, data)
    if (plain !== undefined) return version === 0 ? withoutPadding(plain) : plain
  }
  throw new GossipError('No installed keys could decrypt the message')
}

function openWith(
  key: Uint8Array,
  nonce: Uint8Array,
  body: Uint8Array,
  tag: Uint8Array,
  data: Uint8Array,
): Uint8Array | undefined {
  const decipher = createDecipheriv(cipherOf(key), key, nonce, { authTagLength: TAG_BYTES })
  if (data.length > 0) decipher.setAAD(data)
  decipher.setAuthTag(tag)
  const plain = decipher.update(body)
  try {
    decipher.final()
  } catch {
    return undefined
  }
  return plain
}

function withoutPadding(plain: Uint8Array): Uint8Array {
  const padding = plain[plain.length - 1] ?? 0
  if (padding < 1 || padding > BLOCK_BYTES) throw new GossipError('Invalid padding of a decrypted message')
  return plain.subarray(0, plain.length - padding)
}

function cipherOf(key: Uint8Array) {
  const cipher = CIPHERS[key.length]
  if (cipher === undefined) throw new GossipError(`gossip key must be 16, 24 or 32 bytes, got ${key.length}`)
  return cipher
}
