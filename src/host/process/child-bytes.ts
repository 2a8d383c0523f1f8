/**
 * Arguments and variables of child programs are bytes; Node gives them text alone. Where some are no UTF-8, a shell puts the
 * bytes in their place and becomes the program. Text goes through it unread.
 */
import { readFileSync } from 'node:fs'
import { bytesFromText, isAscii } from '../../base/text.ts'
import { isProgram } from './open-files.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** What a shell can set. */
const NAME = /^[A-Za-z_]\w*$/

/**
 * @param args may hold bytes as in Go strings (base/text.ts)
 * @param env what the program is to have; what it has from this process keeps its bytes
 * @returns the same program, started so that it gets them
 */
export async function inBytes(args: readonly string[], env: Environment = process.env): Promise<readonly string[]> {
  const variables = changedVariables(env)
  if (variables.length === 0 && args.every((text) => text.isWellFormed())) return args
  // What is not there fails better by itself.
  if (!(await isProgram(args[0] ?? ''))) return args
  const words = args.map((text, at) => (text.isWellFormed() ? `"\${${at + 1}}"` : quoted(bytesFromText(text))))
  // What a shell cannot set, `env` can.
  const others = Object.entries(env).filter(([name, value]) => !NAME.test(name) && value !== undefined)
  if (others.length > 0)
    words.unshift('env', ...others.map(([name, value]) => quoted(bytesFromText(`${name}=${value}`))))
  const script = [...variables.map(([name, bytes]) => `export ${name}=${quoted(bytes)}`), `exec ${words.join(' ')}`]
  return ['/bin/sh', '-c', script.join('\n'), 'sh', ...args.map((text) => text.toWellFormed())]
}

/** Brings back the variables that bin/consul, a shell, could not name, from its copy of the whole. */
export function restoreNames(env: NodeJS.ProcessEnv): void {
  const copy = Buffer.from(env.PROCONSUL_ENVIRON ?? '', 'base64').toString()
  delete env.PROCONSUL_ENVIRON
  for (const [name, value] of variablesOf(copy)) if (!NAME.test(name)) env[name] = value
}

/** As Linux holds them: `name=value`, each with a byte 0 behind it. */
function* variablesOf(environment: string): Generator<[name: string, value: string]> {
  for (const line of environment.split('\0')) {
    const end = line.indexOf('=')
    if (end > 0) yield [line.slice(0, end), line.slice(end + 1)]
  }
}

/** Those that Node could not read as text, with the bytes that this process was given. */
function changedVariables(env: Environment): [name: string, bytes: Uint8Array][] {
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
    // No Linux.
    return ''
  }
}

/** One word of a shell. Only bytes above ASCII are made by `printf`, so that no line feed at the end is lost. */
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
