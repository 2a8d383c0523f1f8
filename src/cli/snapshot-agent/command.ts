/** `consul snapshot agent`: takes backups once or on a schedule. */

import { type Log, makeLog } from '../../base/logging/log.ts'
import { textLine } from '../../base/logging/log-lines.ts'
import { messageOf } from '../../base/message-of.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { readKeyFile } from '../../host/encryption/key-file.ts'
import { nodeHost } from '../../host/node.ts'
import { openSyslog, type Syslog } from '../agent/syslog.ts'
import { command, fail, type Io } from '../command.ts'
import { interruptible } from '../interrupt.ts'
import { stopBlocking } from '../output-queue.ts'
import { loadSnapshotAgentConfig, type SnapshotAgentConfig } from './config.ts'
import { backupsOf, openConnection, type SnapshotAgentDeps } from './connection.ts'
import { runDaemon } from './daemon.ts'
import { FLAGS } from './flags.ts'

const agent = command({
  usage: 'consul snapshot agent [options]',
  about: `Saves snapshots of a datacenter's state on a schedule, to a directory or an S3 bucket. Each snapshot is read back and verified before old ones are deleted.

As a daemon it registers a service with health checks. Several agents elect one with a lock, and continue one another's schedule:

    $ consul snapshot agent -interval=1h -retain=30 -local-path=/var/backups/consul

Take one snapshot and exit, without a lock or a service:

    $ consul snapshot agent -interval=0

The token needs acl:write. A daemon also needs write access to the lock key, to sessions of its agent's node, and to its service.`,
  flags: FLAGS,
  async run(io, flags, args) {
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    let log: Log | undefined
    let syslog: Syslog | undefined
    try {
      const config = loadSnapshotAgentConfig(flags)
      if (config.backup.keyFile !== '') await readKeyFile(config.backup.keyFile)
      syslog = syslogOf(io, config)
      log = openLog(io, config, syslog)
      const deps = { config, log, env: io.env, host: nodeHost(log) }
      if (config.backup.intervalMs === 0) return await interruptible((signal) => runOnce(deps, signal))
      return await runUntilStopped(deps)
    } catch (error) {
      return fail(io, `Error running the snapshot agent: ${log?.secrets.redact(messageOf(error)) ?? messageOf(error)}`)
    } finally {
      await syslog?.flush()
      const { lines = [], lost = 0 } = syslog?.take() ?? {}
      if (lines.length + lost > 0) io.err(`failed to write to syslog: ${lines.length + lost} lines were dropped`)
    }
  },
})

async function runOnce(deps: SnapshotAgentDeps, signal: AbortSignal): Promise<number> {
  const { consul, close } = await openConnection(deps, signal)
  const { errors } = await backupsOf(deps, consul, signal)({ prune: true }).finally(close)
  if (errors.length > 0) throw new Error(signal.aborted ? 'interrupted' : errors.join('; '))
  return 0
}

async function runUntilStopped(deps: SnapshotAgentDeps): Promise<number> {
  // Service managers send it to reload. By default it would end the process, and with it the backups.
  const onHangup = () => deps.log.warn('Ignoring SIGHUP: restart to change the configuration')
  await interruptible((signal) => runDaemon(deps, signal), onHangup)
  return 0
}

function syslogOf(io: Io, { syslogFacility: facility }: SnapshotAgentConfig): Syslog | undefined {
  const after = (ms: number, run: () => void) => {
    const timer = setTimeout(run, ms).unref()
    return () => clearTimeout(timer)
  }
  const onError = (reason: string) => io.err(`failed to write to syslog: ${reason}`)
  const resumed = (lines: number) => onError(`${lines} lines were dropped`)
  return facility === undefined ? undefined : openSyslog({ facility, onError, resumed, after, clock: Date.now })
}

function openLog(io: Io, { logLevel, secrets }: SnapshotAgentConfig, syslog: Syslog | undefined): Log {
  const log = makeLog(
    'snapshot',
    (record) => {
      const line = textLine(record, Date.now())
      io.out(line)
      syslog?.write(line, record.level)
    },
    () => logLevel,
  )
  for (const secret of secrets) log.secrets.hide(secret)
  stopBlocking(io, log)
  return log
}

export const commands = { 'snapshot agent': agent }
