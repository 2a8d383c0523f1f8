/**
 * Loads the configuration of a running agent without blocking its main thread on a disk. The loader is synchronous, and
 * learns from one file which others it needs. So it runs on results that were read beforehand, and runs again if it has
 * asked for more.
 */
import { promises as fs } from 'node:fs'
import { codeOf } from '../../../base/errno.ts'
import { textOfFile } from '../../../base/text/file-text.ts'
import { type Clock, DiskHung, HUNG_MS } from '../../../host/disk/hang-watch.ts'
import { settledWithin } from '../../../host/sleep.ts'
import type { ConfigDisk } from './files.ts'

type Operation = keyof ConfigDisk
type Call = readonly [Operation, path: string]
export type AsyncConfigDisk = { [O in Operation]: (path: string) => Promise<ReturnType<ConfigDisk[O]>> }

const NODE_DISK: AsyncConfigDisk = {
  kind: (path) =>
    fs.stat(path).then(
      (found) => (found.isDirectory() ? 'folder' : 'file'),
      (error: unknown) =>
        codeOf(error) === 'ENOENT' || codeOf(error) === 'ENOTDIR' ? 'missing' : Promise.reject(error),
    ),
  resolve: (path) => fs.realpath(path),
  read: async (path) => textOfFile(await fs.readFile(path)),
  list: (path) => fs.readdir(path),
}

/**
 * @param dataDir is in use, so it is not examined: a reload must not depend on its disk
 * @returns a function that runs a loader, which must have no effects. It rejects with `DiskHung` if a read hangs
 */
export function asyncLoader(clock: Clock, dataDir: string, disk = NODE_DISK) {
  /** What the last load asked for. Reading that first usually saves all runs but one. */
  let expected: Call[] = []
  /** No read starts while one hangs, since each would take another thread of the pool. */
  let hungPath: string | undefined

  async function perform([operation, path]: Call): Promise<() => unknown> {
    if (operation === 'kind' && path === dataDir) return () => 'folder'
    if (hungPath !== undefined) throw new DiskHung(hungPath)
    const outcome = outcomeOf<unknown>(disk[operation](path))
    if (await settledWithin(clock, HUNG_MS, outcome)) return outcome
    hungPath = path
    void outcome.then(() => {
      hungPath = undefined
    })
    throw new DiskHung(path)
  }

  return async <T>(load: (disk: ConfigDisk) => T): Promise<T> => {
    const results = new Map<string, () => unknown>()
    // If this load fails, the next may no longer need the path that hangs.
    for (let missing = expected.splice(0); ;) {
      for (const call of missing) results.set(call.join(' '), await perform(call))
      const calls: Call[] = []
      const answer = <O extends Operation>(operation: O, path: string, guess: ReturnType<ConfigDisk[O]>) => {
        calls.push([operation, path])
        return (results.get(`${operation} ${path}`)?.() ?? guess) as typeof guess
      }
      const run = async () =>
        load({
          kind: (path) => answer('kind', path, 'file'),
          resolve: (path) => answer('resolve', path, path),
          read: (path) => answer('read', path, ''),
          list: (path) => answer('list', path, []).slice(),
        })
      const outcome = await outcomeOf(run())
      missing = calls.filter((call) => !results.has(call.join(' ')))
      if (missing.length > 0) continue
      expected = calls
      return outcome()
    }
  }
}

/** @returns a function that returns the result, or throws the error */
function outcomeOf<T>(work: Promise<T>): Promise<() => T> {
  return work.then(
    (value) => () => value,
    (error: unknown) => () => {
      throw error
    },
  )
}
