/** Small files that hold secrets, encrypted: each as a whole, and bound to its name. */
import { Buffer } from 'node:buffer'
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { DiskError } from '../disk/error.ts'
import type { Files } from '../disk/files.ts'
import type { Vault } from './vault.ts'

/** What is encrypted begins so, and nothing else does. */
export const MAGIC = Buffer.from('PCSEALED')

/** What was registered, with its tokens and definitions; the agent's own tokens, certificates and gossip keys. */
const FOLDERS = ['services', 'services/configs', 'checks', 'checks/state']
const NAMES = ['acl-tokens.json', 'auto-config.json', 'serf/local.keyring', 'serf/remote.keyring']
/** Files that are written anew at a time. */
const AT_ONCE = 16

export interface Sealing {
  /** Opens what is encrypted; undefined where nothing is. */
  vault: Vault | undefined
  /** Whether what is written is to be encrypted. */
  on: boolean
}

export interface SealedFiles extends Files {
  /** Writes all files anew that are not as they would be written now. @returns whether all are right now */
  refresh(): Promise<boolean>
}

export function isSealed(bytes: Uint8Array): boolean {
  return MAGIC.equals(bytes.subarray(0, MAGIC.length))
}

/** @param sealing may change */
export function sealFiles(files: Files, sealing: Sealing, log: Log): SealedFiles {
  const opened = (name: string, bytes: Uint8Array): Uint8Array => {
    if (!isSealed(bytes)) return bytes
    try {
      if (sealing.vault === undefined) throw new Error('it is encrypted, and the keys in proconsul.json are gone')
      return sealing.vault.open(bytes.subarray(MAGIC.length), placeOf(name))
    } catch (error) {
      throw new DiskError('corrupt', `file "${name}" of the data directory: ${messageOf(error)}`, { cause: error })
    }
  }
  const written = (name: string, bytes: Uint8Array): Uint8Array =>
    sealing.on && isSecret(name) ? Buffer.concat([MAGIC, sealing.vault!.seal(bytes, placeOf(name))]) : bytes
  const isAsWritten = (bytes: Uint8Array): boolean =>
    isSealed(bytes) ? sealing.on && sealing.vault!.isCurrent(bytes.subarray(MAGIC.length)) : !sealing.on

  return {
    ...files,
    async read(name) {
      const bytes = await files.read(name)
      return bytes && opened(name, bytes)
    },
    write: (name, bytes) => files.write(name, written(name, bytes)),
    async refresh() {
      const listed = await Promise.all(
        FOLDERS.map(async (folder) => (await files.list(folder)).map((name) => `${folder}/${name}`)),
      )
      const names = [...NAMES, ...listed.flat()]
      let settled = true
      const work = async (): Promise<void> => {
        for (let name = names.pop(); name !== undefined; name = names.pop()) {
          const secret = name
          await files.change(secret, (bytes) => {
            if (isAsWritten(bytes)) return undefined
            try {
              return written(secret, opened(secret, bytes))
            } catch (error) {
              settled = false
              log.warn('cannot write a file anew: it stays as it is', { error: messageOf(error) })
              return undefined
            }
          })
        }
      }
      await Promise.all(Array.from({ length: AT_ONCE }, work))
      return settled
    },
  }
}

function isSecret(name: string): boolean {
  return NAMES.includes(name) || FOLDERS.some((folder) => name.startsWith(`${folder}/`))
}

const placeOf = (name: string) => Buffer.from(`file ${name}`)
