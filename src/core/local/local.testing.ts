/** Shared test helpers: sample rows and registrations, a fake catalog, and a harness that drives the core. */
import assert from 'node:assert/strict'
import { seededRandom } from '../../base/random.ts'
import { NO_PROXY, NO_SERVICE, type Node, type NodeService } from '../../model/catalog/catalog.ts'
import { type CheckSettings, NO_CHECK_SETTINGS, type Probe } from '../../model/catalog/check-settings.ts'
import { type HealthCheck, NO_CHECK } from '../../model/catalog/health.ts'
import type { Reply } from '../../model/rpc.ts'
import type { LocalHandover } from './handover-format.ts'
import {
  type FileChange,
  Local,
  type LocalCall,
  type LocalCheckRegistration,
  type LocalDefinitions,
  type LocalEffect,
  type LocalInput,
  type LocalServiceRegistration,
  type LocalSettings,
  type SyncMethod,
} from './local.ts'
import type { UnsyncedRecord } from './messages.ts'

/** Minimal settings. */
export const PLAIN: LocalSettings = {
  nodeId: 'f0000000-0000-0000-0000-000000000001',
  nodeName: 'n1',
  datacenter: 'dc1',
  address: '127.0.0.1',
  taggedAddresses: {},
  meta: {},
  syncInterval: 60_000,
  checkUpdateInterval: 0,
  discardCheckOutput: false,
  version: '1.2.3',
  checkOutputMaxSize: 4096,
  exposePorts: { min: 21500, max: 21755 },
  centralConfig: true,
  durable: true,
}

const SETTINGS: LocalSettings = {
  ...PLAIN,
  taggedAddresses: { lan: '127.0.0.1', wan: '127.0.0.1' },
  meta: { rack: '7' },
  checkUpdateInterval: 300_000,
}

/** The ID is empty by default, so registering sets it to the name. */
export function service(name: string, overrides: Partial<NodeService> = {}): NodeService {
  return { ...NO_SERVICE, Service: name, Port: 80, ...overrides }
}

/** A check without a status. */
export function checkRow(id: string, overrides: Partial<HealthCheck> = {}): HealthCheck {
  return { ...NO_CHECK, CheckID: id, Name: id, ...overrides }
}

export function checkRegistration(
  id: string,
  run: Partial<CheckSettings> = {},
  overrides: Partial<HealthCheck> = {},
  token = '',
): LocalCheckRegistration {
  return { check: checkRow(id, overrides), run: { ...NO_CHECK_SETTINGS, ...run }, token }
}

export const ttl = (seconds: number): Partial<CheckSettings> => ({ TTL: seconds * 1e9 })
export const unnamed = (run: Partial<CheckSettings>): LocalCheckRegistration => checkRegistration('', run, { Name: '' })
export const web = (overrides: Partial<LocalServiceRegistration> = {}): LocalServiceRegistration => ({
  service: service('web'),
  checks: [],
  token: '',
  replaceExistingChecks: false,
  ...overrides,
})

/** The sidecar of `web`. */
export function webProxy(proxy: Partial<NodeService['Proxy']> = {}): NodeService {
  return service('web-proxy', {
    Kind: 'connect-proxy',
    ID: 'web-proxy',
    Port: 21000,
    Proxy: { ...NO_PROXY, DestinationServiceName: 'web', DestinationServiceID: 'web', ...proxy },
  })
}

export const fileChanges = (effects: LocalEffect[]): FileChange[] =>
  effects.flatMap((effect) => (effect.kind === 'store' ? effect.changes : []))

/** A fake catalog for this node. */
class Catalog {
  node: Node | null = null
  services = new Map<string, NodeService>()
  checks = new Map<string, HealthCheck>()

  constructor() {
    this.checks.set('serfHealth', checkRow('serfHealth', { Status: 'passing', Node: 'n1' }))
    this.services.set('consul', service('consul', { ID: 'consul' }))
  }

  respond({ method, args }: LocalCall): Reply<SyncMethod> {
    const meta = { Index: 1, LastContact: 0, KnownLeader: true }
    if (method === 'Catalog.NodeServiceList') {
      return { ...meta, NodeServices: { Node: this.node, Services: [...this.services.values()] } }
    }
    if (method === 'Health.NodeChecks') return { ...meta, HealthChecks: [...this.checks.values()] }
    if ('SkipNodeUpdate' in args) {
      if (!args.SkipNodeUpdate || this.node === null) {
        this.node = {
          ID: args.ID ?? '',
          Node: args.Node,
          Address: args.Address,
          Datacenter: 'dc1',
          TaggedAddresses: args.TaggedAddresses ?? null,
          Meta: args.NodeMeta ?? null,
          CreateIndex: 1,
          ModifyIndex: 1,
        }
      }
      if (args.Service) this.services.set(args.Service.ID, args.Service)
      for (const one of [...(args.Check ? [args.Check] : []), ...(args.Checks ?? [])]) {
        assert.ok(one.ServiceID === '' || this.services.has(one.ServiceID), `${one.CheckID} comes after its service`)
        this.checks.set(one.CheckID, one)
      }
    } else if ('ServiceID' in args && args.ServiceID) {
      this.services.delete(args.ServiceID)
      for (const [id, one] of this.checks) if (one.ServiceID === args.ServiceID) this.checks.delete(id)
    } else if ('CheckID' in args && args.CheckID) this.checks.delete(args.CheckID)
    return {}
  }
}

function make(overrides: Partial<LocalSettings> = {}): Local {
  return new Local({ ...SETTINGS, ...overrides, random: seededRandom(7) })
}

/** Formats an effect as one line. */
export function describeEffect(effect: Exclude<LocalEffect, { kind: 'store' }>): string {
  switch (effect.kind) {
    case 'probe':
      return `probe ${effect.attempt} ${effect.check}`
    case 'abandon':
      return `abandon ${effect.attempt}`
    case 'watch-alias':
      return `watch-alias ${effect.request} ${effect.node} ${effect.service}`
    case 'abandon-alias':
      return `abandon-alias ${effect.request}`
    case 'follow-defaults':
      return `follow ${effect.id} ${JSON.stringify(effect.request)}`
    case 'unfollow-defaults':
      return `unfollow ${effect.id}`
    case 'call': {
      const { args } = effect
      const what: string[] = []
      if ('Service' in args && args.Service) what.push(`service ${args.Service.ID}`)
      if ('Check' in args && args.Check) what.push(`check ${args.Check.CheckID} ${args.Check.Status}`)
      if ('Checks' in args && args.Checks) what.push(`checks ${args.Checks.map((one) => one.CheckID).join(' ')}`)
      if ('Status' in args) what.push(args.Status)
      if ('ServiceID' in args && args.ServiceID) what.push(`service ${args.ServiceID}`)
      if ('CheckID' in args && args.CheckID) what.push(`check ${args.CheckID}`)
      return `call ${effect.method} ${what.join(', ')}`.trimEnd()
    }
    case 'retagged':
      return `retagged ${effect.id}`
    case 'announce':
      return `announce ${effect.text}`
    case 'record':
      return `record ${JSON.stringify(effect.changes)}`
    case 'done':
      return `done ${effect.ticket}`
    case 'answer':
      return `answer ${effect.ticket} ${effect.refusal?.code ?? 'ok'}`
    case 'refused':
      return `refused ${effect.ticket}: ${effect.message}`
    case 'log':
      return `${effect.level} ${effect.message} ${JSON.stringify(effect.fields)}`
  }
}

/** Drives a core manually: feeds it inputs, serves its RPCs from the fake catalog, and records its effects. */
export class Harness {
  now = 0
  catalog = new Catalog()
  /** The persisted files by folder and ID. */
  files = new Map<string, unknown>()
  unsynced: UnsyncedRecord = { removals: [], lostRoles: [], withdrawnChecks: [] }
  /** The latest attempt of each interval check. */
  readonly probes = new Map<string, { attempt: number; probe: Probe }>()
  readonly local: Local
  readonly lines: string[] = []
  calls: LocalCall[] = []
  /** What `restart` gives the next core. */
  nextSettings: Partial<LocalSettings> = {}
  stoppedAt: number | undefined
  #ticket = 0

  constructor(overrides: Partial<LocalSettings> = {}) {
    this.local = make(overrides)
  }

  step(input: LocalInput | { kind: 'tick' }): this {
    this.local.step(this.now, input)
    this.local.check()
    this.collect()
    return this
  }

  request(input: RequestInput): this {
    this.#ticket += 1
    return this.step({ ...input, ticket: this.#ticket } as LocalInput)
  }

  collect(): void {
    for (const effect of this.local.take()) {
      if (effect.kind === 'store') for (const change of effect.changes) this.#store(change)
      else if (effect.kind === 'record') Object.assign(this.unsynced, effect.changes)
      else this.lines.push(describeEffect(effect))
      if (effect.kind === 'call') this.calls.push(effect)
      if (effect.kind === 'probe') this.probes.set(effect.check, effect)
    }
  }

  #store({ folder, id, value, isRenewal }: FileChange): void {
    this.lines.push(`${value === undefined ? 'forget' : isRenewal ? 'renew' : 'persist'} ${folder} ${id}`)
    if (value === undefined) this.files.delete(`${folder} ${id}`)
    else this.files.set(`${folder} ${id}`, JSON.parse(JSON.stringify(value)))
  }

  /** Responds to all RPCs, including those that the responses trigger. */
  settle(): this {
    for (let next = this.calls.shift(); next !== undefined; next = this.calls.shift()) this.respond(next)
    return this
  }

  respond(call: LocalCall): void {
    this.step({ kind: 'reply', id: call.id, reply: this.catalog.respond(call) })
  }

  failAll(message: string): this {
    for (let next = this.calls.shift(); next !== undefined; next = this.calls.shift()) {
      this.step({ kind: 'failed', id: next.id, code: 'no-leader', message })
    }
    return this
  }

  /** Advances the clock to the core's next tick. */
  wake(): this {
    const at = this.local.wakeAt()
    assert.notEqual(at, null, 'the core wants to be woken')
    this.now = Math.max(this.now, at!)
    return this.step({ kind: 'tick' })
  }

  /** Returns a new core with this one's files and catalog, restored but not started. */
  restart(configured: Partial<LocalDefinitions> = {}, date = 0, outage = false, handover?: LocalHandover): Harness {
    const next = new Harness(this.nextSettings)
    next.catalog = this.catalog
    next.files = this.files
    next.unsynced = this.unsynced
    const folder = (name: string) =>
      [...this.files].filter(([key]) => key.startsWith(`${name} `)).map(([, file]) => file)
    const files = {
      services: folder('services'),
      checks: folder('checks'),
      states: folder('checks/state'),
      configs: folder('services/configs'),
    }
    const definitions = { services: [], checks: [], meta: {}, discardCheckOutput: false, ...configured }
    return next
      .request({ kind: 'load', definitions })
      .step({ kind: 'restore', files, date, outage, stoppedAt: this.stoppedAt, handover, unsynced: this.unsynced })
  }

  /** Like `restart`, with the state that a restart in place hands over. */
  handOver(configured: Partial<LocalDefinitions> = {}): Harness {
    return this.restart(configured, 0, false, this.local.handover(this.now))
  }

  /** Advances the clock until an interval check runs, and reports this result. @returns what was probed */
  probe(id: string, status: 'passing' | 'critical', output: string = status): Probe {
    while (!this.probes.has(id)) this.wake()
    const { attempt, probe } = this.probes.get(id)!
    this.probes.delete(id)
    this.step({ kind: 'probed', attempt, result: { status, output } })
    return probe
  }

  read(): string[] {
    return this.lines.splice(0)
  }
}

export type RequestInput = LocalInput extends infer I
  ? I extends { ticket: number }
    ? Omit<I, 'ticket'>
    : never
  : never
