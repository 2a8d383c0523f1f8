/** A file with the IDs of an agent's cluster. An agent that loses it learns them again, so writes delay nothing. */
import { messageOf } from '../../base/message-of.ts'
import { decodeByMark } from '../../base/text/file-text.ts'
import type { Millis } from '../../base/text/units.ts'
import type { ClusterIdentity } from '../../model/cluster/identity.ts'
import type { Cancel, Disk, Host } from '../host.ts'

const RETRY_MS: Millis = 30_000

type FileHost = Pick<Host, 'now' | 'wake' | 'log'>
type Files = Pick<Disk, 'readFile' | 'writeFile'>

export class IdentityFile {
  readonly #host: FileHost
  readonly #disk: Files
  readonly #name: string
  #latest: Partial<ClusterIdentity> | undefined
  #cancelRetry: Cancel | undefined

  constructor(host: FileHost, disk: Files, name: string) {
    this.#host = host
    this.#disk = disk
    this.#name = name
  }

  async read<Content extends ClusterIdentity>(parse: (json: string | undefined) => Content): Promise<Content> {
    const bytes = await this.#disk.readFile(this.#name)
    const content = parse(bytes && decodeByMark(bytes))
    if (bytes !== undefined && content.ClusterID === '')
      this.#host.log.warn('ignoring a file that holds no cluster ID', { file: this.#name })
    return content
  }

  write(identity: Partial<ClusterIdentity>): void {
    this.#latest = identity
    this.#cancelRetry?.()
    this.#disk.writeFile(this.#name, Buffer.from(`${JSON.stringify(identity)}\n`)).catch((error: unknown) => {
      if (this.#latest !== identity) return
      this.#host.log.warn('failed to save the cluster ID, will retry', { file: this.#name, error: messageOf(error) })
      this.#cancelRetry = this.#host.wake(this.#host.now() + RETRY_MS, () => this.write(identity))
    })
  }

  stop(): void {
    this.#latest = undefined
    this.#cancelRetry?.()
  }
}
