/**
 * Manages encryption at rest for a data directory. At startup it converts the stored data to the configured setting,
 * resuming any interrupted conversion. Keys can be rotated while the agent runs.
 */
import { randomBytes } from 'node:crypto'
import type { Log } from '../../base/logging/log.ts'
import type { Files } from '../disk/files.ts'
import { LAYOUT, type Layout } from '../disk/layout.ts'
import type { DiskEncryption } from '../host.ts'
import { DataCipher, SECRET_BYTES } from './data-cipher.ts'
import { unwrapKeys, wrapKeys } from './data-keys.ts'
import { type MasterKey, readKeyFile } from './key-file.ts'
import { type SealedFiles, type Sealing, sealFiles } from './sealed-files.ts'

export interface EncryptionDeps {
  /** Path of the data directory. */
  path: string
  config: DiskEncryption
  /** The keys from the key file; empty if none is configured. */
  masterKeys: readonly MasterKey[]
  layout: Layout
  save(change: Partial<Layout>): Promise<void>
  /** Raw file access, without encryption. */
  files: Files
  log: Log
}

export interface Encryption {
  files: SealedFiles
  sealing: Sealing
  /** The key that encrypts the directory now, if any. */
  masterKey(): MasterKey | undefined
  /**
   * Call after converting the Raft log and snapshots. If encryption is disabled and everything is now plaintext,
   * removes the data keys.
   * @param all whether the log and all snapshots were converted
   */
  settled(all: boolean): Promise<void>
  /**
   * Reloads the key file.
   * @throws DiskError if it is unusable, in which case nothing changes
   */
  changeKeys(wanted: DiskEncryption): Promise<void>
}

/** @throws DiskError if the required key is missing, without changing anything */
export async function openEncryption(deps: EncryptionDeps): Promise<Encryption> {
  const { path, config, masterKeys, layout, save, log } = deps
  const enabled = config.keyFile !== '' && config.enabled
  const before = layout.encryption
  const cipher = before && unwrapKeys(before, masterKeys, `data directory "${path}"`, config.keyFile)
  const sealing: Sealing = { cipher, enabled }
  const files = sealFiles(deps.files, sealing, log)
  let current = enabled ? masterKeys[0] : undefined
  if (enabled) await useMasterKey(masterKeys[0]!)
  // Without a cipher, nothing is encrypted and nothing needs to be.
  const filesSettled = sealing.cipher === undefined || (await files.refresh())

  /** A new master key also adds a new data key, which is persisted before it is used. */
  async function useMasterKey(master: MasterKey): Promise<void> {
    const used = layout.encryption?.key
    if (used === master.id) return
    const secret = randomBytes(SECRET_BYTES)
    const secrets = [...(sealing.cipher?.secrets ?? []), secret]
    await save({ layout: LAYOUT, encryption: wrapKeys(secrets, master) })
    if (sealing.cipher === undefined) sealing.cipher = new DataCipher(secrets)
    else sealing.cipher.add(secret)
    log.info('the data directory is now encrypted with this key and needs no other', {
      key: master.id,
      ...(used !== undefined && { before: used }),
    })
  }

  return {
    files,
    sealing,
    masterKey: () => current,
    async settled(all) {
      if (enabled || layout.encryption === undefined) return
      if (!all || !filesSettled) {
        log.warn('the data directory still needs its key: not all of it could be decrypted', { key: before?.key })
        return
      }
      await save({ encryption: undefined })
      log.info('the data directory is no longer encrypted and needs no key', { before: before?.key })
    },
    async changeKeys(reloaded) {
      if (enabled !== (reloaded.keyFile !== '' && reloaded.enabled)) {
        log.warn('enabling or disabling encryption of the data directory requires a restart')
      }
      if (!enabled || reloaded.keyFile === '' || !reloaded.enabled) return
      const [master] = await readKeyFile(reloaded.keyFile)
      await useMasterKey(master!)
      current = master
      await files.refresh()
    },
  }
}
