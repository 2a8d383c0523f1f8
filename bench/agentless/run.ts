/** `npm run bench -- agentless`: leases and external checks. See bench/agentless/README.md for the method. */
import { cpus } from 'node:os'
import type { Disposables } from '../../src/base/disposables.ts'
import { requireTool } from '../load.ts'
import { positiveInteger } from '../table/options.ts'
import { scoped } from '../table/scoped.ts'
import { measureCost } from './cost.ts'
import { measureLoad, measureSteadyState } from './load.ts'
import type { Plan } from './plan.ts'
import { measureRevival } from './revival.ts'

const FULL = { checks: 10_000, leases: 50_000, steadyMs: 60_000 }
const STEADY_MS_MIN = 20_000
const ROWS = {
  load: measureLoad,
  steady: measureSteadyState,
  revival: (disposables: Disposables, plan: Plan) => measureRevival(disposables, plan, 1),
  'revival-of-three': (disposables: Disposables, plan: Plan) => measureRevival(disposables, plan, 3),
  cost: measureCost,
}

export interface AgentlessOptions {
  pairs: string
  seconds: string
  scale?: string
  rows?: string
  consul?: string
  profile?: string
  'server-config'?: string[]
}

export async function benchAgentless(options: AgentlessOptions): Promise<void> {
  const scale = Number(options.scale ?? 1)
  if (!(scale >= 0.001 && scale <= 100)) throw new Error(`--scale takes a number from 0.001 to 100`)
  const rows = options.rows?.split(',') ?? ['load', 'cost']
  if (!rows.every((row) => Object.hasOwn(ROWS, row))) throw new Error(`--rows takes ${Object.keys(ROWS).join(', ')}`)
  if (rows.includes('cost')) requireTool('wrk')
  const plan: Plan = {
    checks: Math.round(FULL.checks * scale),
    leases: Math.round(FULL.leases * scale),
    steadyMs: Math.max(STEADY_MS_MIN, FULL.steadyMs * Math.min(scale, 1)),
    pairs: positiveInteger('pairs', options.pairs),
    seconds: positiveInteger('seconds', options.seconds),
    consul: options.consul ?? (process.env.REAL_CONSUL_1_16 || undefined),
    serverConfig: options['server-config'] ?? [],
    profileFolder: options.profile,
  }
  // Exit handlers kill the agents and remove their data. Each agent adds some.
  process.setMaxListeners(0)
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
  console.log(`${cpus().length} × ${cpus()[0]!.model}`)
  for (const row of rows) await scoped((disposables) => ROWS[row as keyof typeof ROWS](disposables, plan))
}
