/**
 * `consul cluster demo`: a secured cluster on this machine, for as long as the command runs. Consul does not have it.
 */
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { isatty } from 'node:tty'
import { close, Disposables, stop } from '../../../base/disposables.ts'
import { messageOf } from '../../../base/message-of.ts'
import { isInBackground } from '../../../host/process/platform/process-tree.ts'
import { command, fail, type Io } from '../../command.ts'
import { boolFlag, intFlag, stringFlag } from '../../flag-kinds.ts'
import { aborted, interruptible } from '../../interrupt.ts'
import { DemoCluster } from './cluster.ts'
import { ENV_FILE, envScript, instructions } from './instructions.ts'
import { createNodes } from './nodes.ts'
import { openPortPicker } from './ports.ts'
import { Processes } from './processes.ts'
import { startSamples } from './samples.ts'
import { Supervisor } from './supervisor.ts'

interface DemoOptions {
  /** "" for a temporary directory. */
  dir: string
  usesDefaultPorts: boolean
  isFederated: boolean
}

export const demo = command({
  usage: 'consul cluster demo [options]',
  about: `Runs three servers, a client agent and a few sample services on 127.0.0.1 until it is interrupted. It sets them up with "consul cluster init" and "consul cluster join", so the cluster has TLS, encrypted gossip, and ACLs that deny by default.

    $ consul cluster demo

It prints the address of the UI, a token to log in with, and commands to try. Press Enter, or run the command that it shows, to kill the leader. The demo reports the election, and starts every agent that has exited again after 10 seconds.`,
  flags: [
    intFlag(
      'datacenters',
      'With 2, it adds a datacenter with one server, and shows a name that fails over to it and keys that are copied there.',
      '1',
    ),
    boolFlag(
      'default-ports',
      'Use the default ports, such as 8500 and 8600, if they are free. Set it to false to leave them to another agent.',
      'true',
    ),
    stringFlag(
      'dir',
      'A new or empty directory for the configuration, data and logs, which is kept. By default, a temporary directory is used and deleted.',
    ),
  ],
  async run(io, flags, args) {
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    const { datacenters = 1 } = flags
    if (datacenters !== 1 && datacenters !== 2) return fail(io, '-datacenters must be 1 or 2')
    const options = {
      dir: flags.dir ?? '',
      usesDefaultPorts: flags['default-ports'] ?? true,
      isFederated: datacenters === 2,
    }
    return interruptible((signal) => runAndCleanUp(io, options, signal))
  },
})

async function runAndCleanUp(io: Io, options: DemoOptions, interrupted: AbortSignal): Promise<number> {
  const disposables = new Disposables()
  const failed = new AbortController()
  let code = 0
  try {
    await runDemo(io, options, AbortSignal.any([interrupted, failed.signal]), disposables)
  } catch (error) {
    if (!interrupted.aborted) code = fail(io, `Error running the demo: ${messageOf(error)}`)
    failed.abort()
  }
  try {
    await disposables.disposeAsync()
  } catch (error) {
    return fail(io, `Error cleaning up: ${messageOf(error)}`)
  }
  if (code === 0) io.out(`The demo has stopped, and its files are ${options.dir ? `in ${options.dir}` : 'deleted'}.`)
  return code
}

async function runDemo(io: Io, options: DemoOptions, signal: AbortSignal, disposables: Disposables): Promise<void> {
  const directory = await makeDirectory(options.dir, disposables)
  const print = (line: string) => void (signal.aborted || io.out(line))
  print(`Starting ${options.isFederated ? 'four' : 'three'} servers and a client agent in ${directory}`)
  const ports = disposables.adopt(await openPortPicker(options.usesDefaultPorts), close)
  const nodes = await createNodes(directory, ports, options.isFederated)
  const samples = await startSamples(ports, options.isFederated, disposables)
  const processes = disposables.adopt(new Processes(io.err), stop)
  const cluster = new DemoCluster({ nodes, samples, processes, signal, print })
  await Promise.race([cluster.setUp(), aborted(signal)])
  if (signal.aborted) return

  const envFile = join(directory, ENV_FILE)
  await writeFile(envFile, envScript(nodes, cluster))
  const token = (await readFile(cluster.tokenFile, 'utf8')).trim()
  // A background job that reads from its terminal is stopped.
  const hasKeyboard = isatty(0) && !isInBackground()
  print(instructions({ nodes, samples, token, envFile, hasKeyboard }))
  const supervisor = new Supervisor({ cluster, nodes, signal, print })
  // The terminal delivers its input when Enter is pressed, and fails when it hangs up.
  if (hasKeyboard) process.stdin.on('data', () => supervisor.killLeader()).on('error', () => {})
  await Promise.race([supervisor.run(), aborted(signal)])
}

async function makeDirectory(dir: string, disposables: Disposables): Promise<string> {
  if (dir === '') {
    const temporary = await mkdtemp(join(resolve(tmpdir()), 'consul-demo-'))
    return disposables.adopt(temporary, () => rm(temporary, { recursive: true, force: true, maxRetries: 3 }))
  }
  await mkdir(dir, { recursive: true, mode: 0o700 })
  if ((await readdir(dir)).length > 0) throw new Error(`${dir} is not empty: name a new or empty directory with -dir`)
  return resolve(dir)
}
