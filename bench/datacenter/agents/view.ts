/** An agent's view of a service's health. It decodes only what its checksum needs: instance IDs and check statuses. */
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import { DEREGISTER } from '../../../src/model/catalog/subscribe.ts'
import { Reader } from '../../../src/wire/protobuf/reader.ts'
import { counted } from '../counts.ts'
import { instanceChecksum, instanceNumber } from '../workload.ts'

/** Field numbers (src/wire/grpc/subscribe.ts). */
const EVENT = { index: 1, endOfSnapshot: 2, newSnapshotToFollow: 3, batch: 4, serviceHealth: 10 }
const UPDATE = { op: 1, instance: 2 }
const INSTANCE = { service: 2, check: 3 }
const SERVICE_ID = 2
const CHECK_STATUS = 4

export class View {
  readonly service: string
  /** Where a new stream resumes; 0 without a complete snapshot. */
  index = 0
  /** Checksums by instance number. */
  readonly #instances = new Map<number, number>()
  #sum = 0
  #hasSnapshot = false

  constructor(service: string) {
    this.service = service
  }

  /** The result of a blocking query. */
  static of(service: string, index: number, instances: readonly CheckServiceNode[]): View {
    const view = new View(service)
    for (const { Service, Checks } of instances) {
      const failing = Checks?.filter(({ Status }) => Status !== 'passing').length ?? 0
      view.#sum += instanceChecksum(instanceNumber(Service.ID), Checks?.length ?? 0, failing)
    }
    view.index = index
    view.#hasSnapshot = true
    return view
  }

  get checksum(): number | undefined {
    return this.#hasSnapshot ? this.#sum : undefined
  }

  describe(): string {
    const content = this.#hasSnapshot ? `${this.#instances.size} instances at index ${this.index}` : 'no snapshot'
    return `${this.service} has ${content}`
  }

  reset(): void {
    this.#instances.clear()
    this.index = 0
    this.#sum = 0
    this.#hasSnapshot = false
  }

  /** @returns the event's index */
  apply(event: Uint8Array): number {
    const index = this.#readEvent(new Reader(event))
    if (this.#hasSnapshot) this.index = index
    return index
  }

  /** @returns its index */
  #readEvent(r: Reader): number {
    let index = 0
    while (!r.done) {
      const tag = r.tag()
      const field = tag >>> 3
      if (field === EVENT.index) index = r.varint()
      else if (field === EVENT.serviceHealth) this.#readUpdate(r.message())
      else if (field === EVENT.batch) {
        for (const batch = r.message(); !batch.done && batch.tag();) this.#readEvent(batch.message())
      } else {
        if (field === EVENT.endOfSnapshot) this.#hasSnapshot = true
        else if (field === EVENT.newSnapshotToFollow) this.reset()
        r.skip(tag & 7)
      }
    }
    return index
  }

  #readUpdate(r: Reader): void {
    counted.instances += 1
    let isRemoved = false
    let instance = { number: -1, checksum: 0 }
    while (!r.done) {
      const tag = r.tag()
      if (tag >>> 3 === UPDATE.op) isRemoved = r.varint() === DEREGISTER
      else if (tag >>> 3 === UPDATE.instance) instance = readInstance(r.message())
      else r.skip(tag & 7)
    }
    this.#sum += (isRemoved ? 0 : instance.checksum) - (this.#instances.get(instance.number) ?? 0)
    if (isRemoved) this.#instances.delete(instance.number)
    else this.#instances.set(instance.number, instance.checksum)
  }
}

function readInstance(r: Reader): { number: number; checksum: number } {
  let number = -1
  let checks = 0
  let failing = 0
  while (!r.done) {
    const tag = r.tag()
    if (tag >>> 3 === INSTANCE.service) number = instanceNumber(textField(r.message(), SERVICE_ID))
    else if (tag >>> 3 === INSTANCE.check) {
      checks += 1
      if (textField(r.message(), CHECK_STATUS) !== 'passing') failing += 1
    } else r.skip(tag & 7)
  }
  return { number, checksum: instanceChecksum(number, checks, failing) }
}

function textField(r: Reader, field: number): string {
  while (!r.done) {
    const tag = r.tag()
    if (tag >>> 3 === field) return r.text()
    r.skip(tag & 7)
  }
  return ''
}
