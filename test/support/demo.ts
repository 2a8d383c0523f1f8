/** Runs `consul cluster demo`, and leaves the default ports to other tests. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { CONSUL, Launched } from './launch.ts'

export const DEMO = ['cluster', 'demo', '-default-ports=false']
export const DEMO_SERVERS = ['server-1', 'server-2', 'server-3']
export const DEMO_NODES = [...DEMO_SERVERS, 'client-1']
/** The demo names the leader after its instructions. */
export const DEMO_READY = /Press Ctrl-C[\s\S]* is the leader\. To kill it: kill -9 \d+\s/

export interface Demo {
  process: Launched
  /** Has the folder of each node, with `pid`, `log` and `config`. */
  directory: string
  /** The variables of its file `env`: the client agent's addresses, the CA and the management token's file. */
  env: Record<string, string>
  /** @param name a key of the `ports` block */
  portOf(node: string, name: string): number
  pidOf(node: string): number
}

export async function startDemo(
  flags: string[] = [],
  { command = CONSUL, env = {} }: { command?: string; env?: NodeJS.ProcessEnv } = {},
): Promise<Demo> {
  const launched = new Launched(command, [...DEMO, ...flags], { env: { ...process.env, ...env } })
  await launched.until('the demo', async () => DEMO_READY.test(launched.output()), { timeoutMs: 240_000 })
  const directory = /client agent in (.+)/.exec(launched.output())?.[1] ?? assert.fail(launched.output())
  const read = (...path: string[]) => readFileSync(join(directory, ...path), 'utf8')
  const variables = [...read('env').matchAll(/^export (\w+)=(.*)$/gm)].map(([, name, value]) => [name, value])
  return {
    process: launched,
    directory,
    env: Object.fromEntries(variables),
    portOf: (node, name) => Number(new RegExp(`^ +${name} += (\\d+)`, 'm').exec(read(node, 'config/local.hcl'))?.[1]),
    pidOf: (node) => Number(read(node, 'pid')),
  }
}

/** Checks that a packaged program finds itself for the demo's agents, serves the UI, and cleans up. */
export async function checkPackagedDemo(command: string, env: NodeJS.ProcessEnv): Promise<void> {
  const demo = await startDemo([], { command, env })
  const page = await fetch(`${demo.env.CONSUL_HTTP_ADDR}/ui/`).then((response) => response.text(), String)
  assert.equal(await demo.process.kill('SIGINT'), 0, demo.process.output())
  assert.match(page, /<script type="module"/)
  assert.doesNotMatch(demo.process.output(), /watchdog/)
}
