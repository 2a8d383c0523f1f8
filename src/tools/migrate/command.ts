/**
 * `consul migrate`: checks whether a Consul datacenter can move to Proconsul without losing features, and converts
 * Consul data directories.
 */

import type { Consul } from '../../api/index.ts'
import { pushAll } from '../../base/data/lists.ts'
import { messageOf } from '../../base/message-of.ts'
import { withAgent } from '../../cli/client.ts'
import { command, fail, group } from '../../cli/command.ts'
import { boolFlag, stringFlag } from '../../cli/flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../../cli/http-flags.ts'
import type { Finding } from './finding.ts'

export const commands = {
  migrate: group(
    'consul migrate <subcommand> [options] [args]',
    `Tools for migrating from Consul to Proconsul.

    $ consul migrate rehearse
    $ consul migrate check /etc/consul.d
    $ consul migrate take-over -dry-run
    $ consul migrate data /opt/consul.before /opt/consul`,
  ),
  'migrate check': command({
    usage: 'consul migrate check [options] [CONFIG_DIR...]',
    about: `Queries a running Consul datacenter and reads configuration files to find the features in use. Reports which of them work the same in Proconsul, which differ, and which are missing.

    $ consul migrate check -http-addr=10.0.0.1:8500 /etc/consul.d

Each directory contains the configuration of one agent. Use a management token, or one with operator:read, acl:read, and read access to all agents, nodes and services.

The exit code is 0 if no feature in use would be lost, and 2 if one would be or if something could not be checked. The command changes nothing.`,
    flags: [
      ...ALL_HTTP_FLAGS,
      boolFlag(
        'back',
        'Report instead what Consul 1.16 would reject or lose in place of this Proconsul agent. Needs a management token.',
      ),
      stringFlag('format', 'Output format: "pretty" or "json".', '"pretty"'),
      stringFlag('config-format', "Parse all files in this format, 'json' or 'hcl', regardless of their extension."),
    ],
    async run(io, flags, paths) {
      const format = flags.format ?? 'pretty'
      if (!['pretty', 'json'].includes(format)) return fail(io, `Invalid format "${format}": must be pretty or json`)
      const configFormat = flags['config-format'] ?? ''
      if (!['', 'json', 'hcl'].includes(configFormat)) return fail(io, "-config-format must be either 'hcl' or 'json'")
      if (flags.back) {
        const { checkRollback } = await import('./rollback/check.ts')
        const options = { paths, configFormat, isJson: format === 'json' }
        const check = (consul: Consul) => checkRollback(io, consul, options)
        return withAgent(io, flags, 'Error querying the agent', check, undefined, { ignoresFiltering: true })
      }
      const { BULK_RATE, Throttle, throttled } = await import('../../cli/throttle.ts')
      const throttle = new Throttle(BULK_RATE)
      const check = async (consul: Consul) => {
        const { checkDatacenter } = await import('./datacenter.ts')
        const { isSafe, formatFindings } = await import('./finding.ts')
        throttle.respect(await consul.agent.self().catch(() => ({})))
        // Report an unreachable agent once instead of once per feature, and still check the files.
        const findings: Finding[] = await consul.agent.members().then(
          () => checkDatacenter(consul),
          (error: unknown) => {
            if (paths.length === 0) throw error
            return [{ standing: 'unseen', subject: 'datacenter', says: messageOf(error) }]
          },
        )
        if (paths.length > 0) {
          const { checkConfiguration } = await import('./configuration.ts')
          pushAll(
            findings,
            paths.flatMap((path) => checkConfiguration(path, configFormat)),
          )
        }
        io.out(
          format === 'json'
            ? JSON.stringify({ Safe: isSafe(findings), Findings: findings }, null, 2)
            : formatFindings(findings),
        )
        return isSafe(findings) ? 0 : 2
      }
      return withAgent(io, flags, 'Error querying the agent', check, undefined, {
        intercept: (transport) => throttled(throttle, transport),
      })
    },
  }),
  'migrate data': command({
    usage: 'consul migrate data [options] OLD_DATA_DIR NEW_DATA_DIR',
    about: `Creates a Proconsul data directory from that of a stopped Consul server or client agent. The node keeps its identity and its data.

    $ mv /opt/consul /opt/consul.before
    $ consul migrate data /opt/consul.before /opt/consul

The old directory is not modified. To roll back, return all servers to their old directories together, which restores the state at the time of the migration. Never roll back a single server, because it has acknowledged writes since then.

The new directory must be empty or not exist. Run this command as root or as the owner of the old directory. When run as root, it reads the old directory with the rights of the user who owns the data. The new files belong to the owner of the new directory, or to that user if the new one does not exist.`,
    flags: [
      boolFlag('nested', 'Allow NEW_DATA_DIR directly inside OLD_DATA_DIR, as on a volume that holds only that.'),
    ],
    async run(io, { nested }, paths) {
      const [from, to] = paths
      if (from === undefined || to === undefined || paths.length > 2)
        return fail(
          io,
          'This command takes two arguments: the Consul data directory and the new Proconsul data directory',
        )
      const { interruptible } = await import('../../cli/interrupt.ts')
      const { progressLines, migrationSummary } = await import('./data.ts')
      const { migrateDataDir } = await import('../../agent/operations/migrate/migrate.ts')
      const { isRoot } = await import('../../host/process/accounts.ts')
      const { makeLog } = await import('../../base/logging/log.ts')
      const log = makeLog(
        'migrate',
        ({ message }) => io.err(message),
        () => 'warn',
      )
      const progress = progressLines(io.out, () => performance.now())
      let interrupted = () => false
      try {
        const result = await interruptible(async (signal) => {
          interrupted = () => signal.aborted
          if (!isRoot()) return migrateDataDir({ from, to, nested, log, progress, signal })
          const { migrateAsRoot } = await import('./as-root.ts')
          return migrateAsRoot({ from, to, nested }, { signal, print: io.out })
        })
        io.out(migrationSummary(result, from, to))
        return 0
      } catch (error) {
        io.err(
          interrupted()
            ? `Interrupted: nothing was migrated, and ${from} is unchanged`
            : `Error migrating ${from}: ${messageOf(error)}`,
        )
        return 1
      }
    },
  }),
}
