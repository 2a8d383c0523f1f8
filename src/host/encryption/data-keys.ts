/**
 * Envelope encryption: `proconsul.json` stores the data keys, encrypted with the operator's master key. Rotating the
 * master key therefore rewrites only that small file.
 */
import { Buffer } from 'node:buffer'
import { DiskError } from '../disk/error.ts'
import { DataCipher, SECRET_BYTES } from './data-cipher.ts'
import type { MasterKey } from './key-file.ts'

const AAD = Buffer.from('data keys')

export interface WrappedKeys {
  /** ID of the master key. */
  key: string
  /** The concatenated data keys, encrypted and base64-encoded. */
  sealed: string
}

export function wrapKeys(secrets: readonly Uint8Array[], master: MasterKey): WrappedKeys {
  const sealed = new DataCipher([master.secret]).seal(Buffer.concat(secrets), AAD)
  return { key: master.id, sealed: Buffer.from(sealed).toString('base64') }
}

/**
 * @param what names the directory in errors
 * @param keyFile path of the key file, or "" if none is configured
 * @throws DiskError if the required master key is not among `masterKeys`
 */
export function unwrapKeys(
  wrapped: WrappedKeys,
  masterKeys: readonly MasterKey[],
  what: string,
  keyFile: string,
): DataCipher {
  const master = masterKeys.find(({ id }) => id === wrapped.key)
  if (master === undefined) {
    const held = masterKeys.map(({ id }) => id).join(', ')
    const where =
      keyFile === ''
        ? 'proconsul.encryption.key_file is not set'
        : `"${keyFile}" does not contain it (its key IDs: ${held})`
    throw new DiskError('permission', `${what} is encrypted with the key whose ID is ${wrapped.key}, but ${where}`)
  }
  try {
    const all = new DataCipher([master.secret]).open(Buffer.from(wrapped.sealed, 'base64'), AAD)
    const count = all.length / SECRET_BYTES
    return new DataCipher(Array.from({ length: count }, (_, n) => all.slice(n * SECRET_BYTES, (n + 1) * SECRET_BYTES)))
  } catch (error) {
    throw new DiskError('corrupt', `${what}: the data keys in proconsul.json are damaged`, { cause: error })
  }
}
