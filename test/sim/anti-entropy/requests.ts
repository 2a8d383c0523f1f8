/** Random requests to an agent, over few IDs, so that they collide. */
import type { Random } from '../../../src/base/random.ts'
import { checkRegistration, type RequestInput, service, ttl } from '../../../src/core/local/local.testing.ts'
import type { Local, LocalCheckRegistration, LocalServiceRegistration } from '../../../src/core/local/local.ts'
import { OVERSIZED } from './servers.ts'
import { STATUSES } from './view.ts'

const PLAIN_IDS = { services: ['a', 'b', 'c'], checks: ['x', 'y', 'z', 'w'] }
const AWKWARD_IDS = [
  { services: ['a', 'A', 'a-sidecar-proxy'], checks: ['x', 'X', 'service:a', 'Service:A'] },
  { services: ['i', 'İ', '__proto__'], checks: ['k', '\u212a', 'constructor', 'k\0k'] },
  { services: ['a', 'a:1', '../a b?'], checks: ['a', 'service:a:1', '_service_maintenance:a', '😀'] },
]
/** The real catalog refuses it for its form, with an error that has no code. */
export const INVALID_ADDRESS = '0.0.0.0'
/** For configured node checks: one that was never permitted does not count for the node. */
export const PERMANENT_TOKEN = 'any-permanent'

export class Requests {
  /** Tokens with a lower number are no longer used for new requests. */
  generation = 0
  readonly #random: Random
  readonly #ids: typeof PLAIN_IDS
  readonly #refusalRate: number
  #serial = 0

  constructor(random: Random, refusals: boolean) {
    this.#random = random
    this.#ids = this.pick([PLAIN_IDS, ...AWKWARD_IDS])
    this.#refusalRate = refusals ? 0.08 : 0
  }

  pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.float() * items.length)]!
  }

  chance(probability: number): boolean {
    return this.#random.float() < probability
  }

  next(local: Local, date: number): RequestInput {
    const id = this.pick(this.#ids.services)
    const owner = this.pick(['', id, id])
    const check = this.pick([this.pick(this.#ids.checks), ...local.checks().map((one) => one.check.CheckID)])
    const update = (): RequestInput => {
      return { kind: 'update-check', id: check, status: this.pick(STATUSES), output: this.pick(['', 'o']), date }
    }
    return this.pick<() => RequestInput>([
      () => ({ kind: 'register-service', registration: this.#service(id) }),
      () => ({ kind: 'register-service', registration: this.#service(id) }),
      () => ({ kind: 'register-service', registration: this.#service(id), sidecar: this.#sidecar(id) }),
      () => ({ kind: 'register-check', registration: this.#check(this.pick(this.#ids.checks), owner) }),
      () => ({ kind: 'register-check', registration: this.#check(this.pick(this.#ids.checks), owner) }),
      () => ({ kind: 'deregister-service', id }),
      () => ({ kind: 'deregister-check', id: check }),
      () => ({ kind: 'maintain', service: owner, enable: this.chance(0.3), reason: '', token: this.#token() }),
      () => this.#reload(),
      update,
      update,
      update,
    ])()
  }

  #some<T>(make: () => T): T[] {
    return Array.from({ length: this.pick([0, 1, 1, 2]) }, make)
  }

  /** "" stands for the agent's default token. */
  #token(kind = 'any'): string {
    return this.pick(['', `${kind}-${this.generation}`, `${kind}-${this.generation}-other`])
  }

  #marker(): string {
    return `${OVERSIZED}-${++this.#serial}.`
  }

  #check(id: string, ServiceID = ''): LocalCheckRegistration {
    const probed = { TCP: 'x:1', Interval: this.pick([1e13, 2e13]) }
    const fields = {
      ServiceID,
      Status: this.pick(STATUSES),
      Notes: this.chance(this.#refusalRate) ? this.#marker() : '',
    }
    return checkRegistration(id, this.pick([ttl(20), ttl(1e4), ttl(1e4), probed]), fields, this.#token())
  }

  #service(ID: string): LocalServiceRegistration {
    const name = this.pick(['web', 'web', 'db'])
    const row = service(name, {
      ID,
      Port: this.pick([1, 2]),
      Tags: this.pick([null, ['v1'], ['v2']]),
      EnableTagOverride: this.chance(0.2),
      ...(this.chance(this.#refusalRate) && this.pick([{ Address: INVALID_ADDRESS }, { Address: this.#marker() }])),
    })
    const checks = this.#some(() => this.#check(this.pick(['', this.pick(this.#ids.checks)])))
    // A rollback can put a check under a name for which its token has no permission.
    const token = this.#token(this.#refusalRate > 0 ? 'any' : name)
    return { service: row, checks, token, replaceExistingChecks: this.chance(0.4) }
  }

  #sidecar(of: string): LocalServiceRegistration {
    const sidecar = this.#service(`${of}-sidecar-proxy`)
    const checks = [checkRegistration('', { AliasService: of })]
    return { ...sidecar, service: { ...sidecar.service, LocallyRegisteredAsSidecar: true }, checks }
  }

  #reload(): RequestInput {
    const services = this.#some(() => this.#service(this.pick(this.#ids.services)))
    const owners = ['', ...services.map((one) => one.service.ID)]
    const checks = this.#some(() => this.#check(this.pick(this.#ids.checks), this.pick(owners)))
    for (const one of checks) if (one.check.ServiceID === '') one.token = PERMANENT_TOKEN
    const meta = { rack: this.pick(['1', '2']) }
    return { kind: 'load', definitions: { services, checks, meta, discardCheckOutput: false } }
  }
}
