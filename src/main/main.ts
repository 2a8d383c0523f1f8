/**
 * Entry point of `consul`: resolves the command from the arguments, prints help and version, runs the command and exits
 * with its code. Commands are listed in table.ts, and only the selected one is loaded, to start quickly.
 *
 * Argument handling, output streams and exit codes match Consul (its main.go and mitchellh/cli): the longest known name
 * wins, a help flag anywhere before `--` prints help, and an unknown command exits with 127. Unlike in Consul, the
 * arguments of a child command, as in `consul lock backup mysqldump -h db`, are never taken for our own flags.
 */
import { escapeControlsInLines } from '../base/text/controls.ts'
import { type Command, fail, type Io } from '../cli/command.ts'
import type { Output, Outputs } from '../cli/output-queue.ts'
import { withoutSecrets } from '../cli/secret-arguments.ts'
import { makeStatusLine } from '../cli/status-line.ts'
import { inheritance, recordInheritance } from '../host/process/inheritance.ts'
import { writeToWindowsConsole } from '../host/process/platform/console.ts'
import { isLinux, isWindows } from '../host/process/platform/os.ts'
import { ignoreSignals, UNUSED_SIGNALS } from '../host/process/platform/signals.ts'
import { enlargeThreadPool } from '../host/process/thread-pool.ts'
import { tuneV8AfterStart } from '../host/process/v8-flags.ts'
import { TABLE } from './table.ts'

// Not an `import`: importing a builtin module initializes all its exports, which for node:fs costs a tenth of the run
// time of `consul version`.
const { fstatSync, readSync, realpathSync, writeFileSync, writeSync } = process.getBuiltinModule('node:fs')

const HELP = new Set(['-h', '-help', '--help'])
const VERSION = new Set(['-v', '-version', '--version'])
/** The first words of the commands that run the user's programs. */
const STARTS_PROGRAMS = new Set(['agent', 'connect', 'debug', 'lock', 'watch'])
const NOT_FOUND = 127
const TIGHT_MEMORY_BYTES = 2 ** 30

export interface Invocation {
  /** Full command name, which may be unknown; "" if none was given. */
  name: string
  argv: string[]
  help: boolean
  version: boolean
  /** A flag preceded the command name. */
  flagsFirst: boolean
}

/** @param argv the arguments without the program name */
export function parseInvocation(argv: readonly string[]): Invocation {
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

/** Returns the longest command name that matches the leading words, or the first word if none matches. */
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
  const invocation = parseInvocation(argv)
  const isHelpOfCommand = invocation.name === 'help' && Object.hasOwn(TABLE, invocation.argv.join(' '))
  if (isHelpOfCommand) return main([...invocation.argv, '-help'], io)
  const ownWords = await withoutChildCommand(argv, invocation)
  const autocomplete = autocompleteAction(ownWords)
  if (autocomplete !== undefined) return (await import('../cli/completion/install.ts')).setUpShells(io, autocomplete)
  if (invocation.version) return (await load('version')).run(io, [], async () => 1)
  const entry = Object.hasOwn(TABLE, invocation.name)
  if (!entry) {
    const { usage } = await import('../cli/help.ts')
    const isHelpRequest = invocation.help && invocation.name === ''
    const print = isHelpRequest ? io.out : io.err
    print(usage(TABLE))
    if (invocation.name !== '') await suggest(io, '', invocation.name)
    return isHelpRequest ? 0 : NOT_FOUND
  }
  const command = await load(invocation.name)
  const help = async () => (await import('../cli/help.ts')).commandHelp(invocation.name, command, TABLE)
  if (parseInvocation(ownWords).help) {
    io.out(await help())
    return 0
  }
  if (invocation.flagsFirst) {
    io.err(
      'Invalid flags before the subcommand. If these flags are for\nthe subcommand, please put them after the subcommand.\n',
    )
    return fail(io, await help())
  }
  if (invocation.name === 'help' && invocation.argv.length === 0)
    io.out((await import('../cli/help.ts')).commandsByTask(TABLE))
  // The agent checks its own flags, and must start quickly.
  if (invocation.name !== 'agent' && invocation.argv.length > 0) {
    const problem = (await import('../cli/lost-arguments.ts')).lostArgumentError(
      invocation.name,
      command,
      invocation.argv,
    )
    if (problem !== undefined) return fail(io, problem)
    if (invocation.argv.some((word) => word.startsWith('-')))
      (await import('../cli/unused-flags.ts')).warnOfUnusedFlags(io, invocation.name, command, invocation.argv)
  }
  return command.run(io, invocation.argv, async () => {
    io.err(await help())
    const [word] = invocation.argv
    if (word !== undefined && !word.startsWith('-')) await suggest(io, invocation.name, word)
    return 1
  })
}

/** Removes the command line that the command passes to another program. */
async function withoutChildCommand(argv: readonly string[], invocation: Invocation): Promise<readonly string[]> {
  const hasGlobalFlag = invocation.help || autocompleteAction(argv) !== undefined
  if (!hasGlobalFlag || !Object.hasOwn(TABLE, invocation.name)) return argv
  const { flags, childAt } = await load(invocation.name)
  if (childAt === undefined) return argv
  const { parseGoFlags } = await import('../base/go/flags.ts')
  const { rest, errors, help } = parseGoFlags(flags, invocation.argv)
  const child = rest.slice(childAt)
  // No program's name starts with a dash: `consul lock prefix -h` asks for help.
  const hasChild = !help && errors.length === 0 && child[0]?.startsWith('-') === false
  return hasChild ? argv.slice(0, -child.length) : argv
}

/** Detects -autocomplete-install and -autocomplete-uninstall. */
function autocompleteAction(argv: readonly string[]): 'install' | 'uninstall' | undefined {
  const end = argv.indexOf('--')
  const words = end < 0 ? argv : argv.slice(0, end)
  const actions = (['install', 'uninstall'] as const).filter((action) =>
    words.some((word) => /^--?autocomplete-/.test(word) && word.endsWith(`-${action}`)),
  )
  return actions[0]
}

/** Suggests a similar command. Printed after the command list so that it does not scroll out of view. */
async function suggest(io: Io, group: string, word: string): Promise<void> {
  const prefix = group === '' ? '' : `${group} `
  const names = Object.keys(TABLE).filter((name) => name.startsWith(prefix) && !name.includes(' ', prefix.length))
  if (names.length === 0) return
  const { nearestName } = await import('../base/text/nearest.ts')
  const suggestion = nearestName(
    word,
    names.map((name) => name.slice(prefix.length)),
  )
  if (suggestion !== undefined)
    io.err(`Unknown command "consul ${prefix}${word}". Did you mean "consul ${prefix}${suggestion}"?`)
}

async function load(name: string): Promise<Command> {
  return (await TABLE[name]!.module()).commands[name]!
}

/** Writes to stdout and stderr synchronously, so that output stays in order and needs no flushing. */
function processIo(encode: (text: string) => Uint8Array = Buffer.from): Io {
  let queues: Outputs = {}
  let isOutClosed = false
  const terminals = { 1: isTerminal(1), 2: isTerminal(2) }
  const statusLine = terminals[2] ? makeStatusLine((text) => writeAll(2, encode(text))) : undefined
  const write = (fd: 1 | 2, bytes: Uint8Array, queue?: Output) => {
    statusLine?.before(bytes, terminals[fd])
    if (queue !== undefined) queue.write(bytes)
    else if (!writeAll(fd, bytes) && fd === 1) isOutClosed = true
  }
  const writer = (fd: 1 | 2) => (line: string) =>
    write(fd, encode(`${terminals[fd] ? escapeControlsInLines(line) : line}\n`), queues[fd])
  return {
    out: writer(1),
    outBytes: (bytes) => write(1, bytes),
    err: writer(2),
    isTerminal: terminals[1],
    isOutClosed: () => isOutClosed,
    status: statusLine?.show,
    writeThrough(outputs) {
      queues = outputs
    },
    stdin: readAll,
    env: process.env,
  }
}

/** Avoids loading node:tty. The other character device that is used for output is /dev/null. */
function isTerminal(fd: number): boolean {
  try {
    return fstatSync(fd).isCharacterDevice()
  } catch {
    return false
  }
}

const codeOf = (error: unknown) => (error instanceof Error && 'code' in error ? error.code : undefined)

/** Retry delay when a non-blocking pipe returns EAGAIN. */
const PIPE_PAUSE_MS = 1
const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PIPE_PAUSE_MS)
const READ_BYTES = 64 * 1024

/** @throws the system error, for example if stdin is closed */
function readAll(): Uint8Array {
  const chunks: Uint8Array[] = []
  for (;;) {
    const chunk = Buffer.allocUnsafe(READ_BYTES)
    try {
      const length = readSync(0, chunk)
      if (length === 0) return Buffer.concat(chunks)
      chunks.push(chunk.subarray(0, length))
    } catch (error) {
      // Windows may report the end of a pipe as an error.
      if (codeOf(error) === 'EOF') return Buffer.concat(chunks)
      if (codeOf(error) !== 'EAGAIN') throw error
      pause()
    }
  }
}

/** @returns false if the output was discarded, because the pipe or descriptor is closed, or the terminal has hung up */
function writeAll(fd: 1 | 2, bytes: Uint8Array): boolean {
  if (writeToWindowsConsole(fd, bytes)) return true
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(fd, bytes, at)
    } catch (error) {
      const code = codeOf(error)
      if (code === 'EPIPE' || code === 'EOF' || code === 'EBADF') return false
      if (code === 'EIO' && isTerminal(fd)) return false
      if (code !== 'EAGAIN') throw error
      pause()
    }
  }
  return true
}

/**
 * Sets the process name, so that init scripts find it with `pidof`, `pgrep -x` or `ps -C`, and `ps` shows its
 * arguments without their secrets.
 */
function setProcessName(argv: readonly string[]): void {
  const shown = withoutSecrets(argv)
  // On macOS a title is slow to set, and on Windows it is that of the console.
  if (isLinux || (!isWindows && shown.some((word, at) => word !== argv[at])))
    process.title = ['consul', ...shown].join(' ')
  if (!isLinux) return
  try {
    writeFileSync('/proc/self/comm', 'consul')
  } catch {
    // Without /proc, the process keeps the interpreter's name.
  }
}

/** Undoes the environment changes of bin/consul, so that child processes do not inherit them. */
function restoreEnvironment(env: NodeJS.ProcessEnv): void {
  if (env.PROCONSUL_COMPILE_CACHE !== undefined) {
    delete env.PROCONSUL_COMPILE_CACHE
    delete env.NODE_COMPILE_CACHE
  }
  for (const name of Object.keys(env)) {
    if (!name.startsWith(SAVED_ENV_PREFIX)) continue
    env[name.slice(SAVED_ENV_PREFIX.length)] = env[name]
    delete env[name]
  }
}
const SAVED_ENV_PREFIX = 'PROCONSUL_ASIDE_'

async function complete(io: Io, line: string, argv: readonly string[]): Promise<number> {
  const { runCompletion } = await import('../cli/completion/run.ts')
  return runCompletion(io, line, argv, { names: Object.keys(TABLE), load })
}

/**
 * Runs the CLI in this process.
 * @returns the exit code
 */
export async function start(argv: string[]): Promise<number> {
  // Other commands need the correction of the heap only under a small limit, which may be just a reservation.
  const isTight = (process.constrainedMemory() || TIGHT_MEMORY_BYTES) < TIGHT_MEMORY_BYTES
  // Before anything is loaded.
  ignoreSignals(UNUSED_SIGNALS)
  recordInheritance(process.env, isTight || STARTS_PROGRAMS.has(argv[0] ?? ''))
  ignoreSignals(inheritance().ignoredSignals)
  if (argv[0] === 'agent') {
    ignoreSignals(['SIGHUP'])
    enlargeThreadPool(process.env)
  }
  if (isLinux && (argv[0] === 'agent' || isTight)) (await import('../host/process/heap-limit.ts')).correctHeapLimit()
  if (argv[0] === 'agent' && process.env.PROCONSUL_HANDOVER_FD !== undefined)
    (await import('../cli/agent-signals.ts')).holdSignals()
  restoreEnvironment(process.env)
  if (process.env.PROCONSUL_ENVIRON !== undefined)
    (await import('../host/process/child-bytes.ts')).restoreNames(process.env)
  if (!isLinux || !argv.some((text) => text.includes('\ufffd'))) {
    setProcessName(argv)
    const io = processIo()
    const line = process.env.COMP_LINE
    return line === undefined ? main(argv, io) : complete(io, line, argv)
  }
  const { rawArguments } = await import('../cli/raw-arguments.ts')
  const { bytesFromText } = await import('../base/text/text.ts')
  const io = processIo(bytesFromText)
  let rawArgv: string[]
  try {
    rawArgv = rawArguments(argv)
  } catch (error) {
    return fail(io, `Error! ${(error as Error).message}`)
  }
  setProcessName(argv)
  return main(rawArgv, io)
}

// In a bundle, import.meta.filename is empty and process.argv[1] may be any argument.
const isMain = () => process.argv[1] !== undefined && realpathSync(process.argv[1]) === import.meta.filename
if (import.meta.filename !== '' && isMain()) {
  tuneV8AfterStart()
  // All output has been written. Open handles, such as connections or stdin readers, must not keep the process alive.
  void start(process.argv.slice(2)).then((code) => process.exit(code))
}
