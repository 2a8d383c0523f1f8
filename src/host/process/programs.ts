/**
 * Programs that an operator sends to this machine (`consul exec`): what they print comes as it is printed, and their exit
 * code at the end. Whether any may run is decided by who calls this.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Program } from '../host.ts'
import { runChild } from './run-child.ts'

/** What a shell says of a program that it cannot start. */
const NOT_STARTED = 255

/** @returns its exit code; 1 when a signal ended it */
export async function runProgram(
  program: Program,
  print: (bytes: Uint8Array) => void,
  gone: AbortSignal,
): Promise<number> {
  let folder: string | undefined
  try {
    if (program.kind === 'script') folder = await mkdtemp(join(tmpdir(), 'rexec-'))
    const { ended } = await runChild(await argsOf(program, folder), { signal: gone }, print)
    return (await ended).code ?? 1
  } catch {
    return NOT_STARTED
  } finally {
    if (folder !== undefined) await rm(folder, { recursive: true, force: true }).catch(() => {})
  }
}

async function argsOf(program: Program, folder: string | undefined): Promise<readonly string[]> {
  const shell = process.env.SHELL || '/bin/sh'
  if (program.kind === 'args') return program.args
  if (program.kind === 'command') return [shell, '-c', program.command]
  const file = join(folder!, 'job')
  await writeFile(file, program.bytes, { mode: 0o750 })
  return [shell, '-c', file]
}
