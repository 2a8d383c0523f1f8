/** Connects this tab to the hub in the shared worker or, if the browser cannot run one, to a hub of its own. */
import { API_ROOT, UI_ROOT } from '../settings.ts'
import { Hub, type HubMessage, type Subscription, type Tab } from './hub.ts'

/** The file name of worker.ts, set by the build. */
declare const WORKER_FILE: string

const RENEW_MS = 5000

type Subscribe = (subscription: Subscription) => void

/** @returns a function that replaces the tab's subscription */
export function openChannel(receive: Tab): Subscribe {
  let current: Subscription = { token: '', urls: [] }
  let port: MessagePort | undefined
  let ownHub: Hub | undefined
  let hasReplied = true

  const send = () => (ownHub === undefined ? port?.postMessage(current) : ownHub.subscribe(receive, current))
  const disconnect = () => {
    port?.postMessage({ token: '', urls: [] } satisfies Subscription)
    port?.close()
    port = undefined
  }
  const fallBack = () => {
    disconnect()
    ownHub ??= new Hub(API_ROOT)
    send()
  }
  const connect = () => {
    disconnect()
    try {
      const worker = new SharedWorker(new URL(WORKER_FILE, UI_ROOT), API_ROOT)
      worker.onerror = fallBack
      port = worker.port
      port.onmessage = ({ data }: MessageEvent<HubMessage>) => {
        hasReplied = true
        receive(data)
      }
    } catch {
      fallBack()
    }
  }

  connect()
  setInterval(() => {
    if (ownHub !== undefined || current.urls.length === 0) return
    // The worker dies without notice if the process that hosts it crashes.
    if (!hasReplied) connect()
    hasReplied = false
    send()
  }, RENEW_MS)

  return (subscription) => {
    current = subscription
    send()
  }
}
