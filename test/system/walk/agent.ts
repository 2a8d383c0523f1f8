/** A real agent process, as the walk uses it. */
import { mkdirSync, watch } from 'node:fs'
import { request } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Millis } from '../../../src/base/text/units.ts'
import {
  type AgentProcess,
  DNS_PAYLOAD_BYTES,
  type Driver,
  NO_REPLY,
  type Reply,
  tokenFor,
} from '../../sim/walk/driver.ts'
import { queryDns } from '../../support/dns-client.ts'
import type { Launched } from '../../support/launch.ts'
import type { Network } from './network.ts'

interface Place {
  address: string
  dataDir: string
  network: Network
  driver: Driver
}

export class RealAgent implements AgentProcess {
  readonly exited: Promise<unknown>
  readonly #process: Launched
  readonly #place: Place

  constructor(process: Launched, place: Place) {
    this.exited = process.exited
    this.#process = process
    this.#place = place
  }

  request(
    method: string,
    path: string,
    content: string | Uint8Array,
    timeoutMs: Millis,
    token?: string,
  ): Promise<Reply> {
    const { address: host, driver } = this.#place
    const headers = { 'x-consul-token': token ?? tokenFor(path, driver) }
    const signal = AbortSignal.timeout(timeoutMs)
    return new Promise((done) => {
      const fail = () => done(NO_REPLY)
      request({ host, port: 8500, method, path, headers, signal, agent: false }, (response) => {
        const index = response.headersDistinct['x-consul-index']?.[0]
        buffer(response).then((body) => done({ status: response.statusCode!, body, index }), fail)
      })
        .on('error', fail)
        .end(content)
    })
  }

  resolve(name: string, timeoutMs: Millis, type: 'A' | 'SRV' = 'A'): ReturnType<AgentProcess['resolve']> {
    const { address, driver } = this.#place
    const response = queryDns(8600, name, type, address, DNS_PAYLOAD_BYTES).catch(() => undefined)
    return Promise.race([response, driver.sleep(timeoutMs).then(() => undefined)])
  }

  terminate(): void {
    void this.#process.kill('SIGTERM')
  }

  kill(): void {
    void this.#process.kill()
  }

  /** Unlike a real loss of power, it keeps the page cache. */
  powerOff(): void {
    this.#place.network.powerOff(this.#place.address)
    this.kill()
  }

  /** The signal races with the agent's next write. */
  killAfterWrites(count: number): void {
    let left = count
    for (const name of ['services', 'checks']) {
      const folder = join(this.#place.dataDir, name)
      mkdirSync(folder, { recursive: true })
      const watcher = watch(folder, (_event, file) => /^[0-9a-f]+$/.test(file ?? '') && --left === 0 && this.kill())
      void this.exited.then(() => watcher.close())
    }
  }
}
