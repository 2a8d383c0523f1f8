/**
 * Transparent encryption of the small files that hold secrets. Each file is encrypted as a whole, with its name as
 * associated data.
 */
import { Buffer } from 'node:buffer'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { DiskError } from '../disk/error.ts'
import type { Files } from '../disk/files.ts'
import type { DataCipher } from './data-cipher.ts'

/** Prefix that identifies an encrypted file. */
export const MAGIC = Buffer.from('PCSEALED')

/**
 * Files with secrets: registrations, which include tokens, and the agent's own tokens, certificates and gossip keys.
 * Also the last known answers, the history and the record of use, which are catalog data, and the IDs under which the
 * agent sends writes.
 */
const FOLDERS = ['services', 'services/configs', 'checks', 'checks/state', 'discovery', 'history', 'callers']
const NAMES = [
  'acl-tokens.json',
  'auto-config.json',
  'auto-encrypt',
  'serf/local.keyring',
  'serf/remote.keyring',
  'write-senders',
]
/** Number of files rewritten concurrently. */
const CONCURRENCY = 16

export interface Sealing {
  /** Undefined if the directory has no data keys. */
  cipher: DataCipher | undefined
  /** Whether new writes are encrypted. */
  enabled: boolean
}

export interface SealedFiles extends Files {
  /**
   * Rewrites the files that do not match the encryption setting and the current data key.
   * @returns whether all match now
   */
  refresh(): Promise<boolean>
}

export function isSealed(bytes: Uint8Array): boolean {
  return MAGIC.equals(bytes.subarray(0, MAGIC.length))
}

/** @param sealing is read on each operation, since it can change */
export function sealFiles(files: Files, sealing: Sealing, log: Log): SealedFiles {
  const decrypt = (name: string, bytes: Uint8Array): Uint8Array => {
    if (!isSealed(bytes)) return bytes
    try {
      if (sealing.cipher === undefined) throw new Error('it is encrypted, but proconsul.json has no data keys')
      return sealing.cipher.open(bytes.subarray(MAGIC.length), aadOf(name))
    } catch (error) {
      throw new DiskError('corrupt', `file "${name}" of the data directory: ${messageOf(error)}`, { cause: error })
    }
  }
  const encryptIfSecret = (name: string, bytes: Uint8Array): Uint8Array =>
    sealing.enabled && isSecret(name) ? Buffer.concat([MAGIC, sealing.cipher!.seal(bytes, aadOf(name))]) : bytes
  const isUpToDate = (bytes: Uint8Array): boolean =>
    isSealed(bytes) ? sealing.enabled && sealing.cipher!.isCurrent(bytes.subarray(MAGIC.length)) : !sealing.enabled

  return {
    ...files,
    async read(name) {
      const bytes = await files.read(name)
      return bytes && decrypt(name, bytes)
    },
    write: (name, bytes) => files.write(name, encryptIfSecret(name, bytes)),
    async refresh() {
      const listed = await Promise.all(
        FOLDERS.map(async (folder) => (await files.list(folder)).map((name) => `${folder}/${name}`)),
      )
      const names = [...NAMES, ...listed.flat()]
      let settled = true
      const work = async (): Promise<void> => {
        for (let name = names.pop(); name !== undefined; name = names.pop()) {
          const fileName = name
          await files.change(fileName, (bytes) => {
            if (isUpToDate(bytes)) return undefined
            try {
              return encryptIfSecret(fileName, decrypt(fileName, bytes))
            } catch (error) {
              settled = false
              log.warn('failed to change the encryption of a file, leaving it unchanged', { error: messageOf(error) })
              return undefined
            }
          })
        }
      }
      await Promise.all(Array.from({ length: CONCURRENCY }, work))
      return settled
    },
  }
}

function isSecret(name: string): boolean {
  return NAMES.includes(name) || FOLDERS.some((folder) => name.startsWith(`${folder}/`))
}

const aadOf = (name: string) => Buffer.from(`file ${name}`)
