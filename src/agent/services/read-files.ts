/** Reads the persisted registrations at a start, skipping unreadable files. */
import type { Log } from '../../base/logging/log.ts'
import type { PersistedFiles, PersistFolder } from '../../core/local/local.ts'
import { DiskError } from '../../host/disk/error.ts'
import type { Disk } from '../../host/host.ts'
import { canonicalName, FOLDERS, folderOf, oldestFirst } from './file-names.ts'
import { type Contents, JOURNAL } from './journal.ts'

/**
 * @param undo takes precedence over the files
 * @returns also the changes that give files their canonical names. Deregistration deletes only that name, so an entry
 *   would otherwise come back at the next start.
 */
export async function readFiles(
  disk: Pick<Disk, 'listFiles' | 'readFile'>,
  undo: Contents,
  log: Log,
): Promise<{ files: PersistedFiles; renames: Contents; listed: Set<string> }> {
  const renames: Contents = new Map()
  const listed = new Set<string>()

  async function readFolder(folder: PersistFolder): Promise<unknown[]> {
    const names = new Set((await disk.listFiles(folder)).map((name) => `${folder}/${name}`))
    for (const name of names) listed.add(name)
    for (const name of undo.keys()) if (folderOf(name) === folder) names.add(name)
    names.delete(JOURNAL)
    const values = new Map<string, unknown>()
    for (const file of oldestFirst([...names].sort())) {
      try {
        const content = undo.has(file) ? undo.get(file) : await disk.readFile(file)
        if (content === undefined || content === null) continue
        const text = Buffer.from(content).toString()
        const stored: unknown = JSON.parse(text)
        const canonical = canonicalName(folder, stored) ?? file
        if (canonical === file) renames.delete(file)
        else {
          if (!values.has(canonical)) renames.set(canonical, text)
          renames.set(file, null)
        }
        values.set(canonical, stored)
      } catch (error) {
        if (error instanceof DiskError && error.kind !== 'corrupt') throw error
        log.error('failed to read a persisted registration, skipping it', { file, error: String(error) })
      }
    }
    return [...values.values()]
  }

  const [services, checks, states, configs] = await Promise.all(FOLDERS.map(readFolder))
  return { files: { services: services!, checks: checks!, states: states!, configs: configs! }, renames, listed }
}
