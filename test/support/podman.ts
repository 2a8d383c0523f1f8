/** Runs the container image under podman, with its own storage, and either no network or test namespaces. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runCommand } from './process.ts'
import { installed, needs } from './programs.ts'

export const IMAGE = 'localhost/proconsul:latest'

export interface Container {
  name: string
  /** Resolves to the exit code. */
  ended: Promise<number | null>
  output(): string
  printed(pattern: RegExp): Promise<void>
  /** Runs a command that must succeed. @returns its standard output */
  exec(...command: string[]): Promise<string>
  /** Sends SIGTERM, and SIGKILL after the grace period. @returns the exit code */
  stop(graceSeconds?: number): Promise<number | null>
  kill(): Promise<number | null>
}

export interface Podman {
  /** @param packages the output directory of `npm run package` */
  load(packages: string): Promise<void>
  /** Runs a container in the foreground and collects its output. */
  start(options: string[], ...args: string[]): Container
  podman(...args: string[]): ReturnType<typeof runCommand>
  /** Removes all containers and the storage. */
  remove(): Promise<void>
}

/** @returns why containers cannot run here, or undefined */
export function whyNoContainers(): string | undefined {
  if (process.getuid?.() !== 0) return 'needs root to run containers'
  if (!isInstalled('podman')) return 'needs podman'
  return installed('image') === undefined ? needs('image') : undefined
}

const isInstalled = (program: string) => spawnSync(program, ['--version']).status === 0

export function makePodman(): Podman {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-containers-'))
  const storage = [`--root=${folder}/root`, `--runroot=${folder}/run`, '--log-level=error']
  // In a network namespace of its own, no option can make podman change this machine's interfaces or firewall.
  const isolated = ['--net', 'podman', ...storage]
  const env = { CONTAINERS_CONF: join(folder, 'containers.conf') }
  const podman = (...args: string[]) => runCommand([...isolated, ...args], { command: 'unshare', env })
  let count = 0

  function start(options: string[], ...args: string[]): Container {
    const name = `c${++count}`
    const network = options.some((option) => option.startsWith('--network=')) ? [] : ['--network=none']
    const all = [...isolated, 'run', '--rm', '--pull=never', `--name=${name}`, ...network, ...options, IMAGE, ...args]
    const child = spawn('unshare', all, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] })
    let output = ''
    let check = () => {}
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        output += data
        check()
      })
    }
    const ended = new Promise<number | null>((done) => child.once('close', done))
    return {
      name,
      ended,
      output: () => output,
      printed: (pattern) =>
        new Promise((done, fail) => {
          check = () => pattern.test(output) && done()
          check()
          void ended.then(() => fail(new Error(`it ended without printing ${pattern}:\n${output}`)))
        }),
      async exec(...command) {
        const { code, stdout, stderr } = await podman('exec', name, ...command)
        assert.equal(code, 0, `${command}: ${stdout}${stderr}\n${output}`)
        return stdout
      },
      async stop(graceSeconds = 10) {
        await podman('stop', `--time=${graceSeconds}`, name)
        return ended
      },
      async kill() {
        await podman('kill', name)
        return ended
      },
    }
  }

  return {
    podman,
    start,
    async load(packages) {
      const settings = [
        '[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]',
        '[engine]\ncgroup_manager = "cgroupfs"\nevents_logger = "none"',
        // Of the two runtimes, only runc supports hosts with both cgroup versions.
        ...(isInstalled('runc') ? ['runtime = "runc"'] : []),
      ]
      writeFileSync(env.CONTAINERS_CONF, settings.join('\n'))
      const archive = readdirSync(packages).find((name) => /linux.*\.tar$/.test(name))!
      const { code, stderr } = await podman('load', '--quiet', `--input=${join(packages, archive)}`)
      assert.equal(code, 0, stderr)
    },
    async remove() {
      await podman('rm', '--all', '--force', '--time=0')
      await podman('rmi', '--all', '--force')
      rmSync(folder, { recursive: true, force: true })
    },
  }
}
