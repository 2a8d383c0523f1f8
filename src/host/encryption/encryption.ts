/**
 * Manages encryption at rest for a data directory. At startup it converts the stored data to the configured setting,
 * resuming any interrupted conversion. Keys can be rotated while the agent runs.
 */
import { randomBytes } from 'node:crypto'
import type { Log } from '../../base/log.ts'
import type { Files } from '../disk/files.ts'
import { LAYOUT, type Layout } from '../disk/layout.ts'
import type { DiskEncryption } from '../host.ts'
import { lockKeys, unlockKeys } from './data-keys.ts'
import { type MasterKey, readKeyFile } from './key-file.ts'
import { type SealedFiles, type Sealing, sealFiles } from './sealed-files.ts'
import { SECRET_BYTES, Vault } from './vault.ts'

export interface EncryptionParts {
  /** Path of the data directory. */
  path: string
  wanted: DiskEncryption
  /** The keys from the key file; empty if none is configured. */
  masters: readonly MasterKey[]
  layout: Layout
  save(change: Partial<Layout>): Promise<void>
  /** Raw file access, without encryption. */
  files: Files
  log: Log
}

export interface Encryption {
  files: SealedFiles
  sealing: Sealing
  /**
   * Call after converting the rest of the directory.
   * @param all whether all of it was converted
   */
  settled(all: boolean): Promise<void>
  /**
   * Reloads the key file.
   * @throws DiskError if it is unusable, in which case nothing changes
   */
  changeKeys(wanted: DiskEncryption): Promise<void>
}

/** @throws DiskError if the required key is missing, without changing anything */
export async function openEncryption(deps: EncryptionParts): Promise<Encryption> {
  const { path, wanted, masters, layout, save, log } = deps
  const on = wanted.keyFile !== '' && wanted.enabled
  const before = layout.encryption
  const cipher = before && unlockKeys(before, masters, `data directory "${path}"`, wanted.keyFile)
  const sealing: Sealing = { vault: cipher, on }
  const files = sealFiles(deps.files, sealing, log)
  if (on) await useMasterKey(masters[0]!)
  // Without a cipher, nothing is encrypted and nothing needs to be.
  const filesSettled = sealing.vault === undefined || (await files.refresh())

  /** A new master key also adds a new data key, which is persisted before it is used. */
  async function useMasterKey(master: MasterKey): Promise<void> {
    const used = layout.encryption?.key
    if (used === master.id) return
    const secret = randomBytes(SECRET_BYTES)
    const secrets = [...(sealing.vault?.secrets ?? []), secret]
    await save({ layout: LAYOUT, encryption: lockKeys(secrets, master) })
    if (sealing.vault === undefined) sealing.vault = new Vault(secrets)
    else sealing.vault.add(secret)
    log.info('the data directory is now encrypted with this key and needs no other', {
      key: master.id,
      ...(used !== undefined && { before: used }),
    })
  }

  return {
    files,
    sealing,
    async settled(all) {
      if (on || layout.encryption === undefined) return
      if (!all || !filesSettled) {
        log.warn('the data directory still needs its key: not all of it could be decrypted', { key: before?.key })
        return
      }
      await save({ encryption: undefined })
      log.info('the data directory is no longer encrypted and needs no key', { before: before?.key })
    },
    async changeKeys(reloaded) {
      if (on !== (reloaded.keyFile !== '' && reloaded.enabled)) {
        log.warn('enabling or disabling encryption of the data directory requires a restart')
      }
      if (!on || reloaded.keyFile === '' || !reloaded.enabled) return
      const [master] = await readKeyFile(reloaded.keyFile)
      await useMasterKey(master!)
      await files.refresh()
    },
  }
}
