/**
 * Encryption at rest, as it is set for a data directory. A start brings all that lies there to what is set, also after
 * another start that did not get through; other keys are taken up while the agent runs.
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
  /** Of the data directory. */
  path: string
  wanted: DiskEncryption
  /** From the key file; none when there is none. */
  masters: readonly MasterKey[]
  layout: Layout
  save(change: Partial<Layout>): Promise<void>
  /** As they lie there. */
  files: Files
  log: Log
}

export interface Encryption {
  files: SealedFiles
  sealing: Sealing
  /** To be called when the rest of the directory was brought to what is set. @param all whether that is true of all of it */
  settled(all: boolean): Promise<void>
  /** Reads the key file again. @throws DiskError when it cannot be used; nothing changes then */
  changeKeys(wanted: DiskEncryption): Promise<void>
}

/** @throws DiskError without the right key, and then nothing was changed */
export async function openEncryption(parts: EncryptionParts): Promise<Encryption> {
  const { path, wanted, masters, layout, save, log } = parts
  const on = wanted.keyFile !== '' && wanted.enabled
  const before = layout.encryption
  const vault = before && unlockKeys(before, masters, `data directory "${path}"`, wanted.keyFile)
  const sealing: Sealing = { vault, on }
  const files = sealFiles(parts.files, sealing, log)
  if (on) await take(masters[0]!)
  // Without a vault nothing was ever encrypted, and nothing is to be.
  const filesSettled = sealing.vault === undefined || (await files.refresh())

  /** With another key of the operator's comes another data key. It is kept before anything is sealed with it. */
  async function take(master: MasterKey): Promise<void> {
    const used = layout.encryption?.key
    if (used === master.id) return
    const secret = randomBytes(SECRET_BYTES)
    const secrets = [...(sealing.vault?.secrets ?? []), secret]
    await save({ layout: LAYOUT, encryption: lockKeys(secrets, master) })
    if (sealing.vault === undefined) sealing.vault = new Vault(secrets)
    else sealing.vault.add(secret)
    log.info('the data directory is encrypted with this key from now on, and needs no other', {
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
      log.info('the data directory is not encrypted any more, and needs no key', { before: before?.key })
    },
    async changeKeys(fresh) {
      if (on !== (fresh.keyFile !== '' && fresh.enabled)) {
        log.warn('encryption of the data directory is turned on or off by a restart')
      }
      if (!on || fresh.keyFile === '' || !fresh.enabled) return
      const [master] = await readKeyFile(fresh.keyFile)
      await take(master!)
      await files.refresh()
    },
  }
}
