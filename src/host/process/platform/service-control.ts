/**
 * Runs this process as a Windows service, if the service manager started it: reports its state, and turns a stop
 * request into SIGINT. Source: Consul's service_os/service_windows.go.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { openServiceManager, type ServiceManager } from './service-manager.ts'

/** Controls, and values of `dwCurrentState`, from winsvc.h. */
const CONTROL = { stop: 1, shutdown: 5 }
const STATE = { stopped: 1, stopPending: 3, running: 4 }
const ACCEPT_STOP_AND_SHUTDOWN = 0b101
/** Outlasts a graceful leave. */
const STOP_WAIT_HINT_MS = 30_000
const CONNECT_POLL_MS = 5
const CONTROL_POLL_MS = 100

/** Resolves once the service counts as running, or this process is known not to be one. */
export async function runAsService(
  manager: ServiceManager | undefined = openServiceManager(),
  self: NodeJS.EventEmitter = process,
): Promise<void> {
  if (manager === undefined) return
  while (manager.connection() === 'pending') await delay(CONNECT_POLL_MS)
  if (manager.connection() === 'none') return
  manager.report(STATE.running, ACCEPT_STOP_AND_SHUTDOWN, 0)
  let stopping = false
  const timer = setInterval(() => {
    if (!manager.received(CONTROL.stop) && !manager.received(CONTROL.shutdown)) return
    if (!stopping) manager.report(STATE.stopPending, 0, STOP_WAIT_HINT_MS)
    stopping = true
    // During startup there may be no listener yet.
    if (self.emit('SIGINT', 'SIGINT')) clearInterval(timer)
  }, CONTROL_POLL_MS).unref()
  self.on('exit', (code) => {
    clearInterval(timer)
    // An exit without this report is a failure to the service manager, which then runs the recovery actions.
    if (stopping || code === 0) manager.report(STATE.stopped, 0, 0)
  })
}
