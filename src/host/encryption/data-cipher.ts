/**
 * Authenticated encryption with AES-256-GCM. Callers pass associated data that binds each ciphertext to its location.
 *
 * A nonce must never be reused with a key. Each agent process derives its own key (HKDF-SHA-256) from the data key and
 * a random 128-bit salt; among 2^32 processes, the chance of a repeated salt is 1 in 2^65. Within a process, the nonce
 * is a counter plus a timestamp. The timestamp protects a virtual machine that is rolled back with its memory, which
 * would repeat both the counter and its random numbers. The salt changes after 2^32 uses, to stay within the limits of
 * AES-GCM.
 */
import { Buffer } from 'node:buffer'
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from 'node:crypto'
import { assert } from '../../base/assert.ts'

const CIPHER = 'aes-256-gcm'
export const SECRET_BYTES = 32
const SALT_BYTES = 16
const NONCE_BYTES = 12
const TAG_BYTES = 16
/** A ciphertext starts with the u32 data key number and the salt. */
const NONCE_AT = 4 + SALT_BYTES
const CONTENT_AT = NONCE_AT + NONCE_BYTES
/** Bytes that encryption adds. */
export const OVERHEAD = CONTENT_AT + TAG_BYTES

const USES_MAX = 2 ** 32
/** Maximum number of cached derived keys. Decryption needs one for each earlier agent process that wrote data. */
const DERIVED_MAX = 1000

export class DataCipher {
  readonly overhead = OVERHEAD
  /** The data keys. The last one encrypts. */
  readonly #secrets: Uint8Array[]
  readonly #derived = new Map<string, Uint8Array>()
  /** The current data key number and salt, which prefix each ciphertext. */
  #head = Buffer.alloc(NONCE_AT)
  #key: Uint8Array = new Uint8Array()
  #uses = 0

  /** @param secrets the data keys, oldest first */
  constructor(secrets: readonly Uint8Array[]) {
    assert(secrets.length > 0 && secrets.every(({ length }) => length === SECRET_BYTES), 'data keys must be 32 bytes')
    this.#secrets = [...secrets]
    this.#rotateSalt()
  }

  get secrets(): readonly Uint8Array[] {
    return this.#secrets
  }

  /** Makes this the current data key; it must already be persisted. Older data can still be decrypted. */
  add(secret: Uint8Array): void {
    this.#secrets.push(secret)
    this.#rotateSalt()
  }

  seal(plain: Uint8Array, aad: Uint8Array): Uint8Array {
    if (this.#uses === USES_MAX) this.#rotateSalt()
    this.#uses += 1
    const out = Buffer.allocUnsafe(plain.length + OVERHEAD)
    out.set(this.#head)
    out.writeUIntBE(Date.now(), NONCE_AT, 6)
    out.writeUIntBE(this.#uses, NONCE_AT + 6, 6)
    const cipher = createCipheriv(CIPHER, this.#key, out.subarray(NONCE_AT, CONTENT_AT))
    cipher.setAAD(aad)
    out.set(cipher.update(plain), CONTENT_AT)
    cipher.final()
    out.set(cipher.getAuthTag(), out.length - TAG_BYTES)
    return out
  }

  /** @throws Error if authentication fails */
  open(sealed: Uint8Array, aad: Uint8Array): Uint8Array {
    const from = Buffer.from(sealed.buffer, sealed.byteOffset, sealed.length)
    const key = from.length < OVERHEAD ? undefined : this.#keyOf(from.subarray(0, NONCE_AT))
    if (key === undefined) throw new Error('decryption failed: invalid header or unknown data key')
    const decipher = createDecipheriv(CIPHER, key, from.subarray(NONCE_AT, CONTENT_AT), { authTagLength: TAG_BYTES })
    decipher.setAAD(aad)
    decipher.setAuthTag(from.subarray(-TAG_BYTES))
    const plain = decipher.update(from.subarray(CONTENT_AT, -TAG_BYTES))
    try {
      decipher.final()
    } catch (error) {
      throw new Error('decryption failed: wrong key or corrupt data', { cause: error })
    }
    return plain
  }

  /** Whether the ciphertext was encrypted with the newest data key. */
  isCurrent(sealed: Uint8Array): boolean {
    return Buffer.compare(sealed.subarray(0, 4), this.#head.subarray(0, 4)) === 0
  }

  #rotateSalt(): void {
    this.#head = Buffer.concat([Buffer.alloc(4), randomBytes(SALT_BYTES)])
    this.#head.writeUInt32LE(this.#secrets.length)
    this.#key = this.#keyOf(this.#head)!
    this.#uses = 0
  }

  #keyOf(head: Buffer): Uint8Array | undefined {
    const name = head.toString('latin1')
    let key = this.#derived.get(name)
    if (key !== undefined) return key
    const secret = this.#secrets[head.readUInt32LE() - 1]
    if (secret === undefined) return undefined
    key = new Uint8Array(hkdfSync('sha256', secret, head.subarray(4), 'proconsul: data at rest', SECRET_BYTES))
    if (this.#derived.size >= DERIVED_MAX) this.#derived.clear()
    this.#derived.set(name, key)
    return key
  }
}
