/** Names the proxy in the output of a failed check, since the failure may be the proxy's and not the service's. */
import { fullAddress, type ProxySelector, proxyFor } from '../http-client/proxies.ts'
import type { HttpUrl } from '../http-client/url.ts'

export class ProxyNote {
  #proxy: HttpUrl | undefined

  readonly selectProxy: ProxySelector = (url) => {
    this.#proxy = proxyFor(url)
    return this.#proxy
  }

  /** For the latest connection; "" if that was direct. `consul doctor` reads it. */
  get text(): string {
    return this.#proxy === undefined ? '' : ` (via proxy ${fullAddress(this.#proxy)})`
  }
}
