/**
 * `consul validate` and its predecessor `configtest`: validate configuration files with the agent's loader
 * (agent/config) without starting an agent.
 */
import { hostname } from 'node:os'
import { messageOf } from '../../base/message-of.ts'
import { command, fail, type Io } from '../command.ts'
import { boolFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'

const VALID = 'Configuration is valid!'

export const commands = {
  validate: command({
    usage: 'consul validate [options] FILE_OR_DIRECTORY...',
    about: `Validates configuration files and directories as an agent would load them, and reports any errors.

Pass all the files that the agent is started with, since a setting missing from one may be in another. The exit code is 0 if the configuration is valid and 1 otherwise.`,
    flags: [
      stringFlag('config-format', "Parse all files in this format, 'json' or 'hcl', regardless of their extension."),
      boolFlag('quiet', 'Print nothing if the configuration is valid.'),
    ],
    async run(io, flags, paths) {
      const format = flags['config-format'] ?? ''
      if (paths.length === 0) return fail(io, 'Must specify at least one config file or directory')
      if (!['', 'json', 'hcl'].includes(format)) return fail(io, "-config-format must be either 'hcl' or 'json'")
      const args = [
        ...paths.map((path) => `-config-file=${path}`),
        ...(format === '' ? [] : [`-config-format=${format}`]),
      ]
      return validate(io, args, flags.quiet ?? false)
    },
  }),
  configtest: command({
    usage: 'consul configtest [options]',
    about: 'Validates configuration files. Deprecated: use "consul validate".',
    flags: [
      stringsFlag('config-dir', 'Directory of configuration files. May be repeated.'),
      stringsFlag('config-file', 'Configuration file. May be repeated.'),
    ],
    async run(io, flags) {
      const paths = [...(flags['config-file'] ?? []), ...(flags['config-dir'] ?? [])]
      if (paths.length === 0) return fail(io, 'Must specify config using -config-file or -config-dir')
      return validate(
        io,
        paths.map((path) => `-config-file=${path}`),
        true,
      )
    },
  }),
}

async function validate(io: Io, args: string[], quiet: boolean): Promise<number> {
  const [{ loadConfig }, { interfaces }] = await Promise.all([
    import('../../agent/config/build.ts'),
    import('../../host/net/interfaces.ts'),
  ])
  try {
    const { warnings } = loadConfig({
      args,
      hostname: hostname(),
      get interfaces() {
        return interfaces()
      },
    })
    if (quiet) return 0
    for (const warning of warnings) io.err(warning)
    io.out(VALID)
    return 0
  } catch (error) {
    return fail(io, `Config validation failed: ${messageOf(error)}`)
  }
}
