/**
 * The command `consul`: finds the command that the arguments name, shows help and version, runs the command, and gives its
 * exit code to the process. It knows no command itself (table.ts), and loads only the one it runs, for the sake of
 * starting fast.
 *
 * How arguments are taken apart, and what goes to which stream with which exit code, is as in Consul (its main.go over
 * mitchellh/cli): the longest known name wins, a help flag anywhere before `--` asks for help, 127 for an unknown command.
 */
import type { Command, Io } from './command.ts'
import { TABLE } from './table.ts'

// An `import` of a builtin module makes all that it exports; of node:fs that is a tenth of what `consul version` takes.
const { readSync, realpathSync, writeFileSync, writeSync } = process.getBuiltinModule('node:fs')

const HELP = new Set(['-h', '-help', '--help'])
const VERSION = new Set(['-v', '-version', '--version'])
const NOT_FOUND = 127

export interface Invocation {
  /** Full name of the command, or "" when none was named. It may be unknown. */
  name: string
  argv: string[]
  help: boolean
  version: boolean
  /** A flag stood before the command. */
  flagsFirst: boolean
}

/** @param argv without the program's own name */
export function takeApart(argv: readonly string[]): Invocation {
  const found: Invocation = { name: '', argv: [], help: false, version: false, flagsFirst: false }
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at]!
    if (word === '--') break
    if (HELP.has(word)) found.help = true
    else if (found.name !== '' || word === '') continue
    else if (VERSION.has(word)) found.version = true
    else if (word.startsWith('-')) found.flagsFirst = true
    else if (word.includes(' ')) break
    else {
      found.name = longestName(argv.slice(at))
      at += found.name.split(' ').length - 1
      found.argv = argv.slice(at + 1)
    }
  }
  return found
}

/** The longest command that the first words name; when they name none, the first word. */
function longestName(words: string[]): string {
  const end = words.findIndex((word) => word.startsWith('-') || word.includes(' ') || word === '')
  const names = end < 0 ? words : words.slice(0, end)
  for (let count = names.length; count > 0; count--) {
    const name = names.slice(0, count).join(' ')
    if (TABLE[name] !== undefined) return name
  }
  return words[0]!
}

/** @returns the exit code */
export async function main(argv: readonly string[], io: Io): Promise<number> {
  const shells = setUp(argv)
  if (shells !== undefined) return (await import('./completion/install.ts')).setUpShells(io, shells)
  const asked = takeApart(argv)
  if (asked.version) return (await load('version')).run(io, [], async () => 1)
  const entry = Object.hasOwn(TABLE, asked.name)
  if (!entry) {
    const { usage } = await import('./help.ts')
    const known = asked.help && asked.name === ''
    const print = known ? io.out : io.err
    print(usage(TABLE))
    if (asked.name !== '') await suggest(io, '', asked.name)
    return known ? 0 : NOT_FOUND
  }
  const command = await load(asked.name)
  const help = async () => (await import('./help.ts')).commandHelp(asked.name, command, TABLE)
  if (asked.help) {
    io.out(await help())
    return 0
  }
  if (asked.flagsFirst) {
    io.err(
      'Invalid flags before the subcommand. If these flags are for\nthe subcommand, please put them after the subcommand.\n',
    )
    io.err(await help())
    return 1
  }
  return command.run(io, asked.argv, async () => {
    io.err(await help())
    const [word] = asked.argv
    if (word !== undefined && !word.startsWith('-')) await suggest(io, asked.name, word)
    return 1
  })
}

/** @returns what is to be done to the user's shells, if anything */
function setUp(argv: readonly string[]): 'install' | 'uninstall' | undefined {
  const end = argv.indexOf('--')
  const words = end < 0 ? argv : argv.slice(0, end)
  const asked = (['install', 'uninstall'] as const).filter((wish) =>
    words.some((word) => /^--?autocomplete-/.test(word) && word.endsWith(`-${wish}`)),
  )
  return asked[0]
}

/** Under the list of commands, where the eye is when it has scrolled by. */
async function suggest(io: Io, group: string, word: string): Promise<void> {
  const prefix = group === '' ? '' : `${group} `
  const names = Object.keys(TABLE).filter((name) => name.startsWith(prefix) && !name.includes(' ', prefix.length))
  if (names.length === 0) return
  const { nearestName } = await import('../base/nearest.ts')
  const meant = nearestName(
    word,
    names.map((name) => name.slice(prefix.length)),
  )
  if (meant !== undefined) io.err(`There is no "consul ${prefix}${word}". Did you mean "consul ${prefix}${meant}"?`)
}

async function load(name: string): Promise<Command> {
  return (await TABLE[name]!.module()).commands[name]!
}

/** Standard output and error, written at once and in order: neither is a stream that would have to be awaited. */
function processIo(encode: (text: string) => Uint8Array = Buffer.from): Io {
  return {
    out: (line) => writeAll(1, encode(`${line}\n`)),
    outBytes: (bytes) => writeAll(1, bytes),
    err: (line) => writeAll(2, encode(`${line}\n`)),
    stdin: readAll,
    env: process.env,
  }
}

const codeOf = (error: unknown) => (error instanceof Error && 'code' in error ? error.code : undefined)

/** How long to pause when the other end does not keep up and the pipe does not block. */
const PIPE_PAUSE_MS = 1
const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PIPE_PAUSE_MS)
const READ_BYTES = 64 * 1024

/** @throws the system's error, as for standard input that is closed */
function readAll(): Uint8Array {
  const pieces: Uint8Array[] = []
  for (;;) {
    const piece = Buffer.allocUnsafe(READ_BYTES)
    try {
      const length = readSync(0, piece)
      if (length === 0) return Buffer.concat(pieces)
      pieces.push(piece.subarray(0, length))
    } catch (error) {
      if (codeOf(error) !== 'EAGAIN') throw error
      pause()
    }
  }
}

/** When the reader has gone (or there never was one), nobody is left to tell: what it did not want is dropped. */
function writeAll(fd: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length; ) {
    try {
      at += writeSync(fd, bytes, at)
    } catch (error) {
      const code = codeOf(error)
      if (code === 'EPIPE' || code === 'EBADF') return
      if (code !== 'EAGAIN') throw error
      pause()
    }
  }
}

/** Under its own name it is found by `pidof`, `pgrep -x` and `ps -C`, as init scripts do; `ps` shows how it was called. */
function takeName(argv: readonly string[]): void {
  if (process.platform !== 'linux') return
  process.title = ['consul', ...argv].join(' ')
  try {
    writeFileSync('/proc/self/comm', 'consul')
  } catch {
    // Without /proc it keeps the name of its interpreter.
  }
}

/** What bin/consul set for this process, or has put aside, is not for processes that this one starts. */
function restoreEnvironment(env: NodeJS.ProcessEnv): void {
  if (env.PROCONSUL_COMPILE_CACHE !== undefined) {
    delete env.PROCONSUL_COMPILE_CACHE
    delete env.NODE_COMPILE_CACHE
  }
  for (const name of Object.keys(env)) {
    if (!name.startsWith(PUT_ASIDE)) continue
    env[name.slice(PUT_ASIDE.length)] = env[name]
    delete env[name]
  }
}
const PUT_ASIDE = 'PROCONSUL_ASIDE_'

async function complete(io: Io, line: string, argv: readonly string[]): Promise<number> {
  const { answerShell } = await import('./completion/run.ts')
  return answerShell(io, line, argv, { names: Object.keys(TABLE), load })
}

/** All that the process does. @returns its exit code */
export async function start(argv: string[]): Promise<number> {
  restoreEnvironment(process.env)
  if (process.env.PROCONSUL_ENVIRON !== undefined)
    (await import('../host/process/child-bytes.ts')).restoreNames(process.env)
  if (process.platform !== 'linux' || !argv.some((text) => text.includes('\ufffd'))) {
    takeName(argv)
    const io = processIo()
    const line = process.env.COMP_LINE
    return line === undefined ? main(argv, io) : complete(io, line, argv)
  }
  const { wholeArguments } = await import('./raw-arguments.ts')
  const { bytesFromText } = await import('../base/text.ts')
  const io = processIo(bytesFromText)
  let whole: string[]
  try {
    whole = wholeArguments(argv)
  } catch (error) {
    io.err(`Error! ${(error as Error).message}`)
    return 1
  }
  takeName(argv)
  return main(whole, io)
}

// Where all is one file, this one has no name, and what stands in the place of its name may be any word.
const isMain = () => process.argv[1] !== undefined && realpathSync(process.argv[1]) === import.meta.filename
if (import.meta.filename !== '' && isMain()) {
  // All output is written by now. What a command left open (a connection, a reader of standard input) must not keep the
  // process alive.
  void start(process.argv.slice(2)).then((code) => process.exit(code))
}
