/** The shared worker: runs one hub for all tabs. Its name is the URL of the API. */
import { Hub, type Subscription, type Tab } from './hub.ts'

/** A crashed tab cannot unsubscribe, so tabs renew their subscriptions (channel.ts). */
const LEASE_MS = 60_000

const hub = new Hub(self.name)

self.addEventListener('connect', (event) => {
  const port = (event as MessageEvent).ports[0]!
  const tab: Tab = (message) => port.postMessage(message)
  let lease: ReturnType<typeof setTimeout> | undefined
  port.onmessage = ({ data }: MessageEvent<Subscription>) => {
    clearTimeout(lease)
    lease = setTimeout(() => hub.subscribe(tab, { token: '', urls: [] }), LEASE_MS)
    hub.subscribe(tab, data)
  }
})
