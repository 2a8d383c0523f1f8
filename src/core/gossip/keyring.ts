/**
 * The gossip keys of one pool. The first key encrypts, and any key decrypts. Installing, using and removing keys follow
 * Serf's rules and error messages. The driver persists them. Source: docs/internals/memberlist.md.
 */
import { sameBytes } from './nodes.ts'

export class GossipKeyring {
  readonly #keys: Uint8Array[]

  constructor(keys: readonly Uint8Array[]) {
    this.#keys = [...keys]
  }

  get keys(): readonly Uint8Array[] {
    return this.#keys
  }

  /** @param keys at least one, the primary key first */
  replace(keys: readonly Uint8Array[]): void {
    this.#keys.length = 0
    for (const key of keys) this.#keys.push(key)
  }

  /** @returns an error message, or "" */
  install(key: Uint8Array): string {
    if (![16, 24, 32].includes(key.length)) return 'key size must be 16, 24 or 32 bytes'
    if (this.#indexOf(key) === -1) this.#keys.push(key)
    return ''
  }

  use(key: Uint8Array): string {
    const position = this.#indexOf(key)
    if (position === -1) return 'Requested key is not in the keyring'
    this.#keys.unshift(this.#keys.splice(position, 1)[0]!)
    return ''
  }

  remove(key: Uint8Array): string {
    const position = this.#indexOf(key)
    if (position === 0) return 'Removing the primary key is not allowed'
    if (position > 0) this.#keys.splice(position, 1)
    return ''
  }

  #indexOf(key: Uint8Array): number {
    return this.#keys.findIndex((known) => sameBytes(known, key))
  }
}

export function base64(bytes: Uint8Array): string {
  let binary = ''
  for (const byte of bytes) binary += String.fromCharCode(byte)
  return btoa(binary)
}
