/** `consul migrate take-over` and `go-back`: replace Consul with Proconsul in a systemd service, and the reverse. */
import { resolve } from 'node:path'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { command, fail, type Io } from '../../cli/command.ts'
import { boolFlag, durationFlag, stringFlag } from '../../cli/flag-kinds.ts'
import { CLIENT_FLAGS, type HttpFlagValues } from '../../cli/http-flags.ts'
import { isLinux } from '../../host/process/platform/os.ts'
import type { Session } from './session.ts'

const TIMEOUT_MS: Millis = 120_000

const FLAGS = [
  ...CLIENT_FLAGS,
  stringFlag('unit', 'The systemd service. By default, the one in which the agent runs, or else "consul".'),
  durationFlag(
    'timeout',
    'How long to wait until a server can be spared, and then until the agent is healthy.',
    '2m0s',
  ),
] as const

interface FlagValues extends HttpFlagValues {
  unit?: string | undefined
  timeout?: number | undefined
  force?: boolean | undefined
}

export const commands = {
  'migrate take-over': command({
    usage: 'consul migrate take-over [options] [OLD_DATA_DIR [NEW_DATA_DIR]]',
    about: `Replaces Consul with Proconsul in a systemd service, as the same node and with the same unit and configuration. Run it as root, on one server at a time.

    $ sudo consul migrate take-over -dry-run
    $ sudo consul migrate take-over

It checks that Proconsul can start there and that the cluster can spare a server, stops Consul without leaving, converts its data into a new directory, /var/lib/proconsul by default, and succeeds once Proconsul is healthy. After a failure Consul runs as before, unless a server has already opened its Raft log and may have voted. If the command is interrupted, run it again.

It needs no token, except to transfer the leadership of a server (operator:write).`,
    flags: [
      ...FLAGS,
      boolFlag('dry-run', 'Print the plan and make the checks, but change nothing.'),
      boolFlag('find', 'Only print the Consul data directory that has to be migrated, or fail if there is none.'),
      boolFlag('guard', 'Only keep Consul from starting on the stale data of earlier take-overs, as the packages do.'),
      boolFlag(
        'force',
        "Go on although the cluster cannot spare the server, Consul or the trial start has failed, Consul cannot be saved, or the data is another account's.",
      ),
    ],
    async run(io, flags, paths) {
      if (paths.length > 2) return fail(io, `Too many arguments (expected at most 2, got ${paths.length})`)
      const [oldDir, newDir] = paths.map((path) => resolve(path))
      if (flags.find) return findData(io, flags.unit, oldDir)
      if (flags.guard && flags['dry-run']) return fail(io, 'Pass either -guard or -dry-run')
      if (flags.guard) return asRoot(io, flags, guardData)
      return asRoot(io, flags, async (session) => {
        const unit = await unitOf(session, flags)
        const { takeOver } = await import('./take-over.ts')
        return takeOver(session, unit, { oldDir, newDir }, flags['dry-run'] === true)
      })
    },
  }),
  'migrate go-back': command({
    usage: 'consul migrate go-back [options]',
    about: `Returns a systemd service to the Consul that "consul migrate take-over" has replaced. Run it as root. It first names what Consul would reject or lose. The agent keeps its services, checks, tokens and gossip keys, and Proconsul's data directory is kept.

A server needs -data. With "empty" it is removed from the Raft peers (operator:write) and gets the state from the other servers. With "old" it starts on Consul's last data, which loses all later writes: stop all servers, run this on each, and then start them.`,
    flags: [
      ...FLAGS,
      stringFlag('data', 'The data with which a server starts: "empty" or "old".'),
      boolFlag('dry-run', 'Only check, and change nothing.'),
      boolFlag('force', 'Go on whatever the state of the other servers is, even if Consul would fail.'),
    ],
    async run(io, flags, rest) {
      const { data } = flags
      if (rest.length > 0) return fail(io, `Too many arguments (expected 0, got ${rest.length})`)
      if (data !== undefined && data !== 'empty' && data !== 'old') return fail(io, '-data must be "empty" or "old"')
      return asRoot(io, flags, async (session) =>
        (await import('./go-back.ts')).goBack(session, await unitOf(session, flags), data, flags['dry-run'] === true),
      )
    },
  }),
}

async function asRoot(io: Io, flags: FlagValues, run: (session: Session) => Promise<number>): Promise<number> {
  if (!isLinux) return fail(io, 'This command is for systemd. Elsewhere, use: consul migrate data')
  if (process.getuid?.() !== 0) return fail(io, 'Run this as root')
  const { inSession } = await import('./session.ts')
  const timeoutMs = flags.timeout === undefined ? TIMEOUT_MS : flags.timeout / NANOS_PER_MS
  try {
    const options = { io, http: flags, timeoutMs, force: flags.force === true }
    return await inSession(options, run)
  } catch (error) {
    return fail(io, `Error migrating: ${messageOf(error)}`)
  }
}

async function unitOf({ host }: Session, { unit }: FlagValues): Promise<string> {
  return (await import('./inspect.ts')).chooseUnit(unit, host)
}

async function guardData({ io }: Session): Promise<number> {
  return (await (await import('./guard.ts')).guardEarlierTakeOvers(io)) ? 0 : 1
}

async function findData(io: Io, unit: string | undefined, oldDir: string | undefined): Promise<number> {
  const [{ quietHost }, { chooseUnit, inspect }, { awaitsTakeOver }] = await Promise.all([
    import('./session.ts'),
    import('./inspect.ts'),
    import('./plan.ts'),
  ])
  try {
    const host = quietHost()
    const facts = await inspect(await chooseUnit(unit, host), { oldDir }, host)
    if (facts.oldDir === undefined || !awaitsTakeOver(facts)) return 1
    io.out(facts.oldDir.path)
    return 0
  } catch (error) {
    return fail(io, `Error inspecting the service: ${messageOf(error)}`)
  }
}
