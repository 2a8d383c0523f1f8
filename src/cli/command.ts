/**
 * Helpers for defining CLI commands. This module must load quickly, so help and the HTTP client are imported on demand.
 */
import type { ParsedFlags } from '../base/go/flags.ts'
import type { Command, Flag, Io } from './command-types.ts'

export type { Command, Flag, Io } from './command-types.ts'

/**
 * Defines a command whose flags are parsed before it runs. A parse error prints Go's message and exits with code 1.
 * Declare the flags `as const` to get typed values.
 */
export function command<const Flags extends readonly Flag[]>(spec: {
  usage: string
  about: string
  flags: Flags
  childAt?: Command['childAt']
  /** Prefix with which Consul repeats a parse error after the list of flags. */
  parseErrorPrefix?: string
  /** @param help prints the command's help to stderr and returns the exit code */
  run(io: Io, flags: ParsedFlags<Flags>['values'], args: string[], help: () => Promise<number>): Promise<number>
}): Command {
  return {
    usage: spec.usage,
    about: spec.about,
    flags: spec.flags,
    childAt: spec.childAt,
    async run(io, argv, help) {
      const { parseGoFlags } = await import('../base/go/flags.ts')
      const parsed = parseGoFlags(spec.flags, argv)
      if (parsed.help || parsed.errors.length > 0) {
        const { flagUsage } = await import('./help.ts')
        for (const error of parsed.errors) io.err(error)
        io.err(flagUsage(spec.flags))
        await suggestFlag(io, spec.flags, parsed.errors[0])
        if (spec.parseErrorPrefix !== undefined)
          for (const error of parsed.errors) io.err(`${spec.parseErrorPrefix}: ${error}`)
        return 1
      }
      return spec.run(io, parsed.values, parsed.rest, help)
    },
  }
}

/** Names the nearest flag after the parse error of an unknown one. */
export async function suggestFlag(io: Io, flags: readonly Flag[], error = ''): Promise<void> {
  const unknown = /^flag provided but not defined: -(.+)$/.exec(error)?.[1]
  if (unknown === undefined) return
  const { nearestName } = await import('../base/text/nearest.ts')
  const suggestion = nearestName(
    unknown,
    flags.map(({ name }) => name),
  )
  if (suggestion !== undefined) io.err(`Did you mean -${suggestion}?`)
}

/** Defines a command that only groups subcommands: it prints its help to stderr and fails. */
export function group(usage: string, about: string): Command {
  return { usage, about, flags: [], run: (_io, _argv, help) => help() }
}

/** Prints an error to stderr and returns the exit code of a failed command. */
export function fail(io: Pick<Io, 'err'>, message: string): number {
  io.err(message)
  return 1
}
