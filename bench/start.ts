/**
 * `npm run bench -- --only start`: measures the run time of short commands, and an agent's time until a leader
 * responds. Each of our distribution forms alternates with Consul, and the result is the median of the pairs' ratios.
 */
import { execFileSync, spawn } from 'node:child_process'
import { resolve } from 'node:path'
import { performance } from 'node:perf_hooks'
import { median } from './load.ts'
import { hasGrpcTls, stageExecutable, startAgent, type TargetName } from './targets.ts'

const ROOT = resolve(import.meta.dirname, '..')
/** Runs of a short command per requested pair, because single runs vary a lot. */
const RUNS = 5
const COMMANDS = ['version', 'kv get greeting']
const AGENT = 'agent -dev, until a leader answers'

async function timed(command: string, words: string, address: string): Promise<number> {
  const startedAt = performance.now()
  const child = spawn(command, words.split(' '), {
    stdio: 'ignore',
    env: { ...process.env, CONSUL_HTTP_ADDR: address },
  })
  const code = await new Promise((done) => child.once('exit', done))
  if (code !== 0) throw new Error(`${command} ${words} exited with ${code}`)
  return performance.now() - startedAt
}

async function untilReady(name: TargetName, command: string): Promise<number> {
  const agent = await startAgent(name, command, [
    '-dev',
    '-node=bench',
    ...(name === 'consul' && hasGrpcTls(command) ? ['-hcl=ports { grpc_tls = -1 }'] : []),
  ])
  await agent.stop()
  return agent.startMs
}

/** @returns Consul's median, ours, and the median of the ratios */
async function alternate(count: number, theirs: () => Promise<number>, ours: () => Promise<number>): Promise<number[]> {
  // Warm the page cache first.
  await theirs()
  await ours()
  const pairs: [number, number][] = []
  for (let i = 0; i < count; i++) {
    if (i % 2 === 0) pairs.push([await theirs(), await ours()])
    else {
      const ourTime = await ours()
      pairs.push([await theirs(), ourTime])
    }
  }
  return [median(pairs.map(([a]) => a)), median(pairs.map(([, b]) => b)), median(pairs.map(([a, b]) => b / a))]
}

export async function benchStart(commands: Record<TargetName, string>, { pairs }: { pairs: string }): Promise<void> {
  // Build the checkout as `npm ci` does.
  execFileSync('npm', ['run', 'prepare'], { cwd: ROOT, stdio: ['ignore', 'ignore', 'inherit'] })
  const forms = {
    'single executable': stageExecutable(),
    'npm package': commands.proconsul,
    checkout: resolve(ROOT, 'bin/consul'),
  }
  console.log(`\n${'start'.padEnd(56)}${'Consul'.padStart(10)}${'Proconsul'.padStart(11)}${'ratio'.padStart(8)}`)
  const agent = await startAgent('proconsul', commands.proconsul, ['-dev', '-node=bench'])
  const address = agent.http
  try {
    await fetch(`${address}/v1/kv/greeting`, { method: 'PUT', body: 'hello' })
    for (const [form, command] of Object.entries(forms)) {
      const show = (what: string, [theirs, ours, ratio]: number[]) =>
        console.log(
          `${`${form}: ${what}`.padEnd(56)}${`${theirs!.toFixed(0)} ms`.padStart(10)}${`${ours!.toFixed(0)} ms`.padStart(11)}${ratio!.toFixed(2).padStart(8)}`,
        )
      for (const words of COMMANDS) {
        const run = (program: string) => () => timed(program, words, address)
        show(words, await alternate(Number(pairs) * RUNS, run(commands.consul), run(command)))
      }
      const start = (name: TargetName, program: string) => () => untilReady(name, program)
      show(AGENT, await alternate(Number(pairs), start('consul', commands.consul), start('proconsul', command)))
    }
  } finally {
    await agent.stop()
  }
}
