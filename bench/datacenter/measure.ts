/** Runs scenarios against one product at one size. A scenario that fails or times out gives a row that says so. */
import { resolve } from 'node:path'
import { Disposables } from '../../src/base/disposables.ts'
import { messageOf } from '../../src/base/message-of.ts'
import { type Datacenter, type DatacenterOptions, startDatacenter } from './datacenter.ts'
import { Deadline } from './deadline.ts'
import { type Figures, Meter } from './meter.ts'
import type { Latency, Scenario } from './scenarios.ts'

export interface Plan extends DatacenterOptions {
  scenarios: Scenario[]
  /** For the set-up, and for each scenario. */
  timeoutMs: number
  steadyMs: number
  profileFolder?: string
  onRow?(row: Row): void
}

export interface Row {
  id: string
  /** Absent if the scenario could not start. */
  figures?: Figures
  latency?: Latency
  error?: string
}

export async function measure(plan: Plan): Promise<Row[]> {
  const disposables = new Disposables()
  const rows: Row[] = []
  try {
    const datacenter = await startDatacenter(disposables, plan, new Deadline(plan.timeoutMs))
    for (const scenario of plan.scenarios) {
      const failed = rows.find(({ id, error }) => error !== undefined && scenario.needs.includes(id))
      const row = failed ? notRun(scenario, `"${failed.id}" failed`) : await runScenario(datacenter, scenario, plan)
      rows.push(row)
      plan.onRow?.(row)
    }
  } catch (error) {
    rows.push(...plan.scenarios.slice(rows.length).map((scenario) => notRun(scenario, messageOf(error))))
  } finally {
    await disposables.disposeAsync()
  }
  return rows
}

const notRun = ({ id }: Scenario, reason: string): Row => ({ id, error: `not run: ${reason}` })

async function runScenario(datacenter: Datacenter, scenario: Scenario, plan: Plan): Promise<Row> {
  const { id } = scenario
  const { timeoutMs, steadyMs, profileFolder, product, size } = plan
  const leader = await datacenter.leader(new Deadline(timeoutMs))
  const isProfiled = profileFolder !== undefined && product.profiled
  const profilePrefix = isProfiled ? resolve(profileFolder, `${size.agents}-${id}`) : undefined
  const meter = new Meter(datacenter, scenario.isIdle === true, profilePrefix)
  const row: Row = { id }
  const fail = (error: unknown) => {
    row.error ??= messageOf(error)
    return undefined
  }
  const limitCpu = (percent: number | undefined) => {
    for (const { quota } of datacenter.servers) quota?.set(percent)
  }
  await meter.begin()
  if (scenario.elections !== undefined) limitCpu(plan.cpuQuota)
  row.latency = await scenario
    .run({
      datacenter,
      leader,
      deadline: new Deadline(timeoutMs),
      meter,
      steadyMs,
    })
    .catch(fail)
  limitCpu(undefined)
  row.figures = await meter.end()
  if (scenario.elections !== undefined) row.figures.losses = await meter.losses()
  if (scenario.isGradual) row.figures.strayViews = 0
  for (const { name, crashLog } of [...datacenter.servers, datacenter.client, ...datacenter.realClients.agents]) {
    if (crashLog !== undefined) row.error = `${name} has exited: ${crashLog}`
  }
  if (scenario !== plan.scenarios.at(-1)) await scenario.after?.(datacenter, new Deadline(timeoutMs)).catch(fail)
  return row
}
