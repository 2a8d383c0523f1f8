/**
 * Gives child processes what Node cannot: arguments and environment variables that are not UTF-8, and ignored signals.
 * In those cases a shell sets them up and then execs the program. Valid text passes through the shell uninterpreted.
 */
import { readFileSync } from 'node:fs'
import { bytesFromText, isAscii } from '../../base/text/text.ts'
import { type Environment, isProgram, POSIX_SHELL } from './platform/commands.ts'

/** Variable names that a shell can set. */
const NAME = /^[A-Za-z_]\w*$/

/**
 * @param args may contain raw bytes, encoded as in base/text/text.ts
 * @param env the child's environment; values inherited from this process keep their original bytes
 * @returns a command line that starts the same program with those bytes, ignoring those signals
 */
export async function withShellSetup(
  args: readonly string[],
  env: Environment,
  ignoredSignals: readonly NodeJS.Signals[],
): Promise<readonly string[]> {
  const variables = nonUtf8Variables(env)
  const hasRawBytes = variables.length > 0 || !args.every((text) => text.isWellFormed())
  if (!hasRawBytes && ignoredSignals.length === 0) return args
  // Do not wrap a missing program: spawning it directly gives a better error.
  if (!(await isProgram(args[0] ?? ''))) return args
  const words = args.map((text, at) => (text.isWellFormed() ? `"\${${at + 1}}"` : quoted(bytesFromText(text))))
  // Variables whose names a shell cannot export are set through env(1).
  const others = Object.entries(env).filter(([name, value]) => !NAME.test(name) && value !== undefined)
  if (others.length > 0)
    words.unshift('env', ...others.map(([name, value]) => quoted(bytesFromText(`${name}=${value}`))))
  const script = [
    ...ignoredSignals.map((signal) => `trap '' ${signal.slice('SIG'.length)}`),
    ...variables.map(([name, bytes]) => `export ${name}=${quoted(bytes)}`),
    `exec ${words.join(' ')}`,
  ]
  return [POSIX_SHELL, '-c', script.join('\n'), 'sh', ...args.map((text) => text.toWellFormed())]
}

/** Restores the variables whose names the bin/consul shell script cannot export, from its copy of the environment. */
export function restoreNames(env: NodeJS.ProcessEnv): void {
  const copy = Buffer.from(env.PROCONSUL_ENVIRON ?? '', 'base64').toString()
  delete env.PROCONSUL_ENVIRON
  for (const [name, value] of variablesOf(copy)) if (!NAME.test(name)) env[name] = value
}

/** Parses Linux's format: NUL-terminated `name=value` entries. */
function* variablesOf(environment: string): Generator<[name: string, value: string]> {
  for (const line of environment.split('\0')) {
    const end = line.indexOf('=')
    if (end > 0) yield [line.slice(0, end), line.slice(end + 1)]
  }
}

/** The variables that Node could not decode as UTF-8, with their original bytes. */
function nonUtf8Variables(env: Environment): [name: string, bytes: Uint8Array][] {
  const names = Object.keys(env).filter((name) => NAME.test(name) && env[name]?.includes('\ufffd'))
  if (names.length === 0) return []
  const found: [string, Uint8Array][] = []
  for (const [name, value] of variablesOf(environment())) {
    const bytes = Buffer.from(value, 'latin1')
    if (names.includes(name) && bytes.toString() === env[name]) found.push([name, bytes])
  }
  return found
}

function environment(): string {
  try {
    return readFileSync('/proc/self/environ', 'latin1')
  } catch {
    // Not Linux.
    return ''
  }
}

/**
 * Quotes bytes as one shell word. Only non-ASCII bytes go through `printf`, because command substitution strips
 * trailing newlines.
 */
function quoted(bytes: Uint8Array): string {
  return Buffer.from(bytes)
    .toString('latin1')
    .split(/([^\0-\x7f]+)/)
    .map((part) =>
      isAscii(part)
        ? `'${part.replaceAll("'", `'\\''`)}'`
        : `"$(printf '${part.replace(/./gs, (char) => `\\${char.charCodeAt(0).toString(8)}`)}')"`,
    )
    .join('')
}
