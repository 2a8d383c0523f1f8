/**
 * Runs `examples/secured-cluster/start.sh`: three servers and a client agent with TLS and default deny. The example uses
 * the default ports, so each run gets loopback addresses of its own, which needs Linux.
 */
import { spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ROOT } from './process.ts'

export const START_CLUSTER = join(ROOT, 'examples/secured-cluster/start.sh')

export interface ExampleCluster {
  /** The variables that the script prints: the client agent's addresses, the CA and the management token's file. */
  env: Record<string, string>
  /** The first three octets of the addresses. The servers have .11 to .13, and the client agent .21. */
  net: string
  /** Has `env`, `NODE.log` and `NODE/pid` for `server-1` to `server-3` and `client-1`. */
  directory: string
  /** Interrupts the script as Ctrl-C does, and deletes the directory. @returns the script's exit code */
  stop(): Promise<number | null>
}

/** The first three octets of loopback addresses that no other test uses. */
export const loopbackNet = (): string => `127.${randomInt(64, 255)}.${randomInt(256)}`

export async function startExampleCluster(): Promise<ExampleCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'proconsul-example-'))
  const net = loopbackNet()
  // In a process group of its own, like a command in a terminal.
  const child = spawn(START_CLUSTER, [directory], { env: { ...process.env, NET: net }, detached: true })
  const closed = new Promise<number | null>((done) => child.once('close', done))
  const interrupt = () => {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, 'SIGINT')
  }
  process.once('exit', interrupt)
  async function stop(): Promise<number | null> {
    process.off('exit', interrupt)
    interrupt()
    const code = await closed
    rmSync(directory, { recursive: true, force: true })
    return code
  }

  let [stdout, stderr] = ['', '']
  child.stderr.on('data', (data) => (stderr += data))
  const printed = new Promise<boolean>((done) => {
    child.stdout.on('data', (data) => {
      stdout += data
      if (/^export CONSUL_HTTP_TOKEN_FILE=.*\n/m.test(stdout)) done(true)
    })
    closed.then(() => done(false))
  })
  if (!(await printed)) throw new Error(`start.sh exited with ${await stop()}:\n${stderr}`)
  const env = Object.fromEntries([...stdout.matchAll(/^export (\w+)=(.*)$/gm)].map(([, name, value]) => [name, value]))
  return { env, net, directory, stop }
}
