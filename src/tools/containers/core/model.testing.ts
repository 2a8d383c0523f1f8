/** For tests: containers in short form, and a model of an agent that performs the planner's steps as Consul does. */
import type { HealthCheck, NodeService } from '../../../api/index.ts'
import { type Container, containerOf } from './container.ts'
import { type Naming, type Wanted, wantedFor } from './instances.ts'
import { networkOf } from './networks.ts'
import { type Plan, planSync, type Settings } from './plan.ts'
import { indexRegistered } from './registered.ts'
import type { Step } from './steps.ts'

export const STARTED = '2030-01-01T00:00:00Z'
export const LATER = Date.parse(STARTED) + 3_600_000
export const SETTINGS: Settings = {
  owner: 'docker',
  bootId: 'first',
  hostname: 'h',
  nodeAddress: '10.0.0.1',
  hostAddress: '10.0.0.1',
  internal: false,
  network: '',
  readsEnvironment: false,
  adopts: false,
}

export const published = (port: number, hostPort: number, address = '0.0.0.0'): Container['ports'][number] => ({
  port,
  protocol: 'tcp',
  bindings: [{ address, port: hostPort }],
})

/** It runs, and publishes its port 80 as 8080. */
export function aContainer(name: string, labels: Container['labels'], fields: Partial<Container> = {}): Container {
  const base = containerOf({ Id: `id-${name}`, Name: `/${name}`, State: { Running: true, StartedAt: STARTED } })
  return { ...base, labels, addresses: { bridge: '172.17.0.2' }, ports: [published(80, 8080)], ...fields }
}

export function wanted(
  labels: Container['labels'],
  fields: Partial<Container> = {},
  naming: Partial<Naming> = {},
): Wanted {
  const container = aContainer('c', labels, fields)
  return wantedFor(container, networkOf(container), { ...SETTINGS, ...naming })
}

export class ModelAgent {
  readonly services = new Map<string, NodeService>()
  readonly checks = new Map<string, HealthCheck>()

  plan(containers: Container[], settings: Partial<Settings> = {}, now = LATER, unknown: string[] = []): Plan {
    const registered = indexRegistered([...this.services.values()], [...this.checks.values()])
    return planSync({ containers, unknown: new Set(unknown), registered, now }, { ...SETTINGS, ...settings })
  }

  /** Plans, and performs all steps. */
  sync(...args: Parameters<ModelAgent['plan']>): Plan {
    const plan = this.plan(...args)
    for (const step of plan.changes.flatMap(({ steps }) => steps)) this.perform(step)
    return plan
  }

  perform(step: Step): void {
    if (step.kind === 'register') {
      const { ID = '', Name, Address = '', Port, Tags, Meta, Checks = [] } = step.service
      this.services.set(ID, { ID, Service: Name, Address, Port, Tags, Meta } as NodeService)
      for (const { CheckID = '', Name, Status = 'critical' } of Checks) {
        const kept = this.checks.get(CheckID) ?? { Status, Output: '' }
        this.checks.set(CheckID, { ...kept, CheckID, Name, ServiceID: ID } as HealthCheck)
      }
    } else if (step.kind === 'deregister') {
      if (!this.services.delete(step.id)) throw new Error(`there is no service ${step.id}`)
      for (const [id, { ServiceID }] of this.checks) if (ServiceID === step.id) this.checks.delete(id)
    } else {
      const check = this.checks.get(step.id)
      if (check === undefined) throw new Error(`there is no check ${step.id}`)
      if (step.kind === 'remove-check') this.checks.delete(step.id)
      else this.checks.set(step.id, { ...check, Status: step.status, Output: step.output })
    }
  }

  /** Lets every probe pass. */
  probe(): void {
    for (const [id, check] of this.checks)
      if (id.startsWith('service:')) this.checks.set(id, { ...check, Status: 'passing' })
  }

  /** The instances that DNS would name. */
  passing(): NodeService[] {
    const failing = new Set([...this.checks.values()].flatMap((c) => (c.Status === 'critical' ? c.ServiceID : [])))
    return [...this.services.values()].filter(({ ID }) => !failing.has(ID))
  }
}
