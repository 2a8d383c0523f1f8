/**
 * The data keys of a data directory, as `proconsul.json` keeps them: sealed by the operator's key. So another key of the
 * operator's costs one small file, however much was written under the one before.
 */
import { Buffer } from 'node:buffer'
import { DiskError } from '../disk/error.ts'
import type { MasterKey } from './key-file.ts'
import { SECRET_BYTES, Vault } from './vault.ts'

const PLACE = Buffer.from('data keys')

export interface KeptKeys {
  /** The id of the key that sealed them. */
  key: string
  /** All data keys, one behind the other, in base64. */
  sealed: string
}

export function lockKeys(secrets: readonly Uint8Array[], master: MasterKey): KeptKeys {
  const sealed = new Vault([master.secret]).seal(Buffer.concat(secrets), PLACE)
  return { key: master.id, sealed: Buffer.from(sealed).toString('base64') }
}

/**
 * @param what names the directory
 * @param keyFile where the keys are from; "" for nowhere
 * @throws DiskError when none of the keys is the right one
 */
export function unlockKeys(kept: KeptKeys, masters: readonly MasterKey[], what: string, keyFile: string): Vault {
  const master = masters.find(({ id }) => id === kept.key)
  if (master === undefined) {
    const held = masters.map(({ id }) => id).join(', ')
    const where = keyFile === '' ? 'proconsul.encryption.key_file is not set' : `"${keyFile}" holds ${held}`
    throw new DiskError('permission', `${what} is encrypted with the key ${kept.key}, and ${where}`)
  }
  try {
    const all = new Vault([master.secret]).open(Buffer.from(kept.sealed, 'base64'), PLACE)
    const count = all.length / SECRET_BYTES
    return new Vault(Array.from({ length: count }, (_, n) => all.slice(n * SECRET_BYTES, (n + 1) * SECRET_BYTES)))
  } catch (error) {
    throw new DiskError('corrupt', `${what}: the data keys in proconsul.json are damaged`, { cause: error })
  }
}
