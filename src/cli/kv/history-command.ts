/** What the commands for the history of the KV store share: their argument, errors and suggestions. */
import { ApiError, type Consul, HistoryGoneError } from '../../api/index.ts'
import { type Filtering, withAgent } from '../client.ts'
import type { Io } from '../command.ts'
import type { HttpFlagValues } from '../http-flags.ts'
import { escapeText, MISSING_PREFIX, shellWord } from './display.ts'
import { excludedIn, readableRules } from './exclusions.ts'

/**
 * Runs `action` with a client. An error that it throws is printed, and gives exit code 1.
 * @param tree the argument of a recursive command
 */
export function withHistory(
  io: Io,
  flags: HttpFlagValues,
  action: (consul: Consul, filtering: Filtering) => Promise<void> | Promise<'hidden' | undefined>,
  tree?: string,
): Promise<number> {
  return withAgent(io, flags, '', async (consul, filtering) => {
    try {
      return (await action(consul, filtering)) === 'hidden' ? 1 : 0
    } catch (error) {
      if (!(error instanceof Error) || error instanceof TypeError) throw error
      // The agent's messages may quote keys.
      io.err(`Error! ${escapeText(error instanceof ApiError ? reasonOf(error) : error.message)}`)
      if (error instanceof HistoryGoneError && tree !== undefined) {
        const excluded = excludedIn(tree.replace(/^\//, ''), await readableRules(consul.kv))
        if (excluded !== '')
          io.err(`Hint: no history is kept for ${excluded}. Name the other keys and prefixes of the tree one by one.`)
      }
      return 1
    }
  })
}

function reasonOf(error: ApiError): string {
  const reason = error.body.trim() || error.message
  return error instanceof HistoryGoneError ? `${reason}. "consul kv retention" shows what is kept.` : reason
}

/**
 * Returns the only argument, without a leading slash. The whole store must be named as "/", so that a forgotten
 * argument or an unset variable does not select it.
 */
export function keyArgument(args: readonly string[], isPrefix: boolean): string {
  if (args.length > 1) throw new Error(`Too many arguments (expected 1, got ${args.length}). Flags go before the key.`)
  const key = args[0]?.replace(/^\//, '')
  if (!args[0] && isPrefix) throw new Error(MISSING_PREFIX)
  if (key === undefined || (key === '' && !isPrefix)) throw new Error('Missing KEY argument')
  return key
}

/** A `consul kv` command to paste, for the same agent and datacenter. Credentials are not repeated. */
export function suggest(flags: HttpFlagValues, words: readonly string[], key: string): string {
  const address = flags['http-addr']?.replace(/(^|\/)[^/]*@/, '$1')
  const target = [address && `-http-addr=${address}`, flags.datacenter && `-datacenter=${flags.datacenter}`]
  // The leading slash is removed again. It keeps a key from being read as a flag, or from losing its own slash.
  const argument = /^$|^[-/]/.test(key) ? `/${key}` : key
  return ['consul', 'kv', ...words, ...target.flatMap((word) => word || []), argument].map(shellWord).join(' ')
}
