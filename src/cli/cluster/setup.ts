/** What `consul cluster init` and `join` share: how they run, and how they report errors and the next step. */
import { ConfigError } from '../../agent/config/error.ts'
import { codeOf } from '../../base/errno.ts'
import { makeLog } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Host } from '../../host/host.ts'
import { nodeHost } from '../../host/node.ts'
import { fail, type Io } from '../command.ts'
import { Machine, type MachineFlags, type Written } from './machine.ts'

/** @param work returns the lines that follow the instruction to start the agent */
export function setUpMachine(
  io: Io,
  flags: MachineFlags,
  errorPrefix: string,
  work: (machine: Machine, host: Host) => Promise<string[]>,
): Promise<number> {
  return onMachine(io, flags, errorPrefix, async (machine, host) => {
    const next = await work(machine, host)
    for (const line of ['', 'Next, start the agent:', '', `    ${machine.startCommand()}`, ...next]) io.out(line)
  })
}

export async function onMachine(
  io: Io,
  flags: MachineFlags,
  errorPrefix: string,
  work: (machine: Machine, host: Host) => Promise<void>,
): Promise<number> {
  const host = nodeHost(
    makeLog(
      'cluster',
      () => {},
      () => 'error',
    ),
  )
  try {
    await work(new Machine(host, io.env, flags), host)
    return 0
  } catch (error) {
    io.err(`${errorPrefix}: ${messageOf(error)}`)
    const hint = hintFor(error)
    return hint === undefined ? 1 : fail(io, `Hint: ${hint}.`)
  }
}

function hintFor(error: unknown): string | undefined {
  if (error instanceof ConfigError && error.key === 'bind_addr')
    return "name this machine's address with -bind or -advertise"
  if (codeOf(error) === 'EEXIST')
    return 'another consul cluster command may have run here at the same time. Run this one again'
  const isForbidden = ['EACCES', 'EPERM', 'EROFS'].includes(codeOf(error) ?? '')
  return isForbidden ? 'run this with sudo, or name a directory of your own with -config-dir' : undefined
}

export function reportFiles(io: Io, { paths, warnings }: Written): void {
  for (const warning of warnings) io.err(`==> Warning: ${warning}.`)
  for (const path of paths) io.out(`==> Saved ${path}`)
}
