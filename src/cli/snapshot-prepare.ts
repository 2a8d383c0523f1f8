/** `consul snapshot restore -data-dir`: prepares a server's data directory, and contacts no agent. */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { EMPTY_LOG, type PreparedSeed, prepareSeed } from '../agent/raft/prepare-seed.ts'
import { silentLog } from '../base/logging/log.ts'
import { fillAsRoot, isAllRoots } from '../host/disk/claimed-directory.ts'
import { makeData } from '../host/disk/new-data.ts'
import { isRoot } from '../host/process/accounts.ts'
import type { Io } from './command.ts'
import { interruptible } from './interrupt.ts'
import { shellWord } from './kv/display.ts'

/** @throws Error if the archive is bad, the directory is not empty, or a signal arrives; nothing is left behind then */
export async function prepareDataDir(
  dataDir: string,
  archive: AsyncIterable<Uint8Array>,
  isCopy: boolean,
): Promise<PreparedSeed> {
  const seed = await prepareSeed(archive, { isCopy })
  // Until now there was nothing to clean up, so a signal could just end the process.
  await interruptible((signal) => {
    const path = resolve(dataDir)
    if (!isRoot() || isAllRoots(path)) return writeSeed(path, seed, signal, false)
    return fillAsRoot(
      path,
      (nearest) => nearest,
      (staging) => writeSeed(staging.path, seed, signal, true),
    )
  })
  return seed
}

async function writeSeed(path: string, seed: PreparedSeed, signal: AbortSignal, isPrivate: boolean): Promise<void> {
  const data = await makeData(path, silentLog, isPrivate)
  try {
    await seed.writeTo({ writeFile: data.files.write, openSnapshots: data.openSnapshots }, signal)
    await data.writeLog(EMPTY_LOG)
    signal.throwIfAborted()
    await data.finish()
  } catch (error) {
    await data.discard()
    throw signal.aborted ? new Error(`interrupted; ${path} is as it was before`) : error
  }
}

export function reportPrepared(io: Io, dataDir: string, { id, takeover }: PreparedSeed): void {
  if (takeover.length > 0) {
    io.err('The new cluster takes over from the one that saved the snapshot:')
    for (const part of takeover) io.err(`  - ${part}`)
    io.err('A recovery needs that. If the original stays in use, empty the directory, and prepare it with -copy.')
  }
  io.out(`Prepared ${dataDir} from the snapshot (seed ${id})`)
  if (isRoot() && statSync(dataDir).uid === 0)
    io.out(`The files belong to root. If the agent runs as another user, run: chown -R USER: ${shellWord(dataDir)}`)
  io.out('Start this server with its usual configuration, and then the others with empty data directories.')
  io.out('With bootstrap_expect, the cluster starts once that many servers have joined.')
  io.out('Without it, the cluster waits for a majority of the known servers, unless you start one with -bootstrap.')
}
