/**
 * Runs the bundled command on Node.js for Windows, under Wine, in a prefix of its own. Node.js 26 needs memory APIs
 * that Wine 8 lacks, so this is Node.js 22 with polyfills, unless PROCONSUL_WINDOWS_EXE names the packaged executable
 * for a newer Wine.
 */
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buildCommand } from '../../../scripts/command.ts'
import { isProgram } from '../../../src/host/process/platform/commands.ts'
import { installed, needs } from '../../support/programs.ts'

const NODE = installed('node-windows', 'package/bin/node.exe')
const CORE_JS = installed('core-js', 'node_modules/core-js/actual/index.js')
const EXECUTABLE = process.env.PROCONSUL_WINDOWS_EXE || undefined
export const NO_EXECUTABLE = EXECUTABLE === undefined && 'needs Wine 10, and consul.exe in PROCONSUL_WINDOWS_EXE'
export const NO_WINE = !(await isProgram('wine'))
  ? 'needs wine'
  : (NODE === undefined && needs('node-windows')) || (CORE_JS === undefined && needs('core-js'))

/** The longest that a short command may take. */
const COMMAND_MS_MAX = 180_000

export interface WineProcess {
  /** Standard output and error so far. */
  output(): string
  exited: Promise<number | null>
  /** Wine turns SIGINT into Ctrl-C. */
  kill(signal: NodeJS.Signals): void
}

export interface Wine {
  /** The working directory of all programs, as Windows and as this process see it. */
  folder: { windows: string; unix: string }
  /** The command lines of `consul` and of Node.js. */
  consul: string[]
  node: string
  write(name: string, content: string | Uint8Array): void
  start(args: readonly string[], env?: Record<string, string>, input?: string): WineProcess
  /** @returns the output. Rejects unless the exit code is 0 */
  run(args: readonly string[], env?: Record<string, string>, input?: string): Promise<string>
  /** Ends all processes of the prefix, and deletes it. */
  close(): void
}

const onDriveZ = (path: string) => `Z:${path.replaceAll('/', '\\')}`

export async function openWine(): Promise<Wine> {
  const root = mkdtempSync(join(tmpdir(), 'proconsul-wine-'))
  const prefix = join(root, 'prefix')
  const folder = { windows: 'C:\\Consul files', unix: join(prefix, 'drive_c/Consul files') }
  mkdirSync(folder.unix, { recursive: true })
  // Nothing else is inherited: Wine would pass SHELL on to Windows programs.
  const wineEnv = {
    PATH: process.env.PATH,
    HOME: root,
    LC_ALL: 'C.UTF-8',
    WINEPREFIX: prefix,
    WINEDEBUG: '-all',
    // No downloads of Mono and Gecko, no desktop menus, and no debugger that would keep a crashed process alive.
    WINEDLLOVERRIDES: 'mscoree,mshtml,winemenubuilder.exe,winedbg.exe=',
  }
  let count = 0

  function start(args: readonly string[], env = {}, input = ''): WineProcess {
    // Files, because Node.js cannot use Unix pipes under Wine, and Wine's own services would keep them open.
    const [inputFile, outputFile] = [join(root, `${++count}.in`), join(root, `${count}.out`)]
    writeFileSync(inputFile, input)
    const [stdin, stdout] = [openSync(inputFile, 'r'), openSync(outputFile, 'a')]
    const child = spawn('wine', args, { cwd: folder.unix, env: { ...wineEnv, ...env }, stdio: [stdin, stdout, stdout] })
    for (const fd of [stdin, stdout]) closeSync(fd)
    return {
      output: () => readFileSync(outputFile, 'utf8'),
      exited: once(child, 'exit').then(([code]) => code),
      kill: (signal) => void child.kill(signal),
    }
  }

  async function run(...parameters: Parameters<typeof start>): Promise<string> {
    const { exited, output, kill } = start(...parameters)
    const timer = setTimeout(kill, COMMAND_MS_MAX, 'SIGKILL')
    const code = await exited.finally(() => clearTimeout(timer))
    if (code !== 0) throw new Error(`${parameters[0].join(' ')} exited with ${code}:\n${output()}`)
    return output()
  }

  function close(): void {
    for (const action of ['-k', '-w'])
      spawnSync('wineserver', [action], { env: wineEnv, stdio: 'ignore', timeout: 60_000 })
    // Debian's Wine keeps the server's socket in a temporary directory, which this file names.
    const pointer = join(prefix, 'wineserver')
    const sockets = existsSync(pointer) ? /^wine-\w+$/.exec(readFileSync(pointer, 'latin1'))?.[0] : undefined
    if (sockets !== undefined) rmSync(join('/tmp', sockets), { recursive: true, force: true })
    rmSync(root, { recursive: true, force: true, maxRetries: 5 })
  }

  const command = join(root, 'command')
  try {
    // Without a delay, the server and its services would stop and start between commands.
    spawnSync('wineserver', ['-p120'], { env: wineEnv, stdio: 'ignore' })
    // The first program creates the prefix. Wine 8 defaults to Windows 7, which Node.js refuses.
    const booted = run(['reg', 'add', 'HKCU\\Software\\Wine', '/v', 'Version', '/d', 'win10', '/f'])
    await Promise.all([booted, EXECUTABLE ?? buildCommand(command, { standalone: true })])
  } catch (error) {
    close()
    throw error
  }
  const node = onDriveZ(NODE!)
  const preloads = [CORE_JS!, join(import.meta.dirname, 'raw-public-key.cjs')].flatMap((file) => ['-r', onDriveZ(file)])
  return {
    folder,
    node,
    start,
    run,
    close,
    consul: EXECUTABLE
      ? [onDriveZ(EXECUTABLE)]
      : [node, ...preloads, '--disable-warning=ExperimentalWarning', onDriveZ(join(command, 'consul.cjs'))],
    write: (name, content) => writeFileSync(join(folder.unix, name), content),
  }
}
