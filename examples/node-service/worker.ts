/**
 * The service `worker`. Each instance registers itself and tracks the healthy instances of `store`. One is elected, and
 * writes to the store once a second.
 *
 * Usage: worker.ts NAME
 */
import type { Discovery, Instance, Leadership } from 'proconsul/api'
import { connect } from 'proconsul/client'
import { pause, shutdownSignal } from './signals.ts'

const id = `worker-${process.argv[2] ?? process.pid}`
const log = (message: string) => console.log(`${id}: ${message}`)
const shutdown = shutdownSignal()
/** The client retries by itself, so errors are only logged. */
const warn = (what: string) => (error: unknown) => log(`${what} failed: ${error}`)

// The agent's address, the CA and the token come from CONSUL_HTTP_ADDR, CONSUL_CACERT and CONSUL_HTTP_TOKEN_FILE.
const consul = connect({ keepAlive: true })

// If the process dies, its check becomes critical after 15 seconds, and the agent removes it a minute later.
const registration = await consul.announce(
  { Name: 'worker', ID: id },
  { deregisterAfter: '1m', onError: warn('heartbeat') },
)
log('registered')

try {
  const stores = await consul.discover('store', { signal: shutdown, onError: warn('discovery') })
  void logChanges(stores)
  // A lock delay would keep the next leader waiting in case the last one is still at work. The fencing token makes that
  // unnecessary.
  const options = { value: id, lockDelay: '0s', signal: shutdown, onError: warn('election') }
  log('waiting to be elected')
  for await (const term of await consul.elect('service/worker/leader', options)) await lead(stores, term)
} finally {
  await registration.stop()
}
log('stopped')

async function logChanges(stores: Discovery): Promise<void> {
  for await (const instances of stores) {
    log(`store is at ${instances.map(({ address }) => address).join(', ') || 'no address'}`)
  }
}

async function lead(stores: Discovery, { fencingToken, lost }: Leadership): Promise<void> {
  if (fencingToken === undefined) throw new Error('the servers do not issue fencing tokens')
  log(`leading with token ${fencingToken}`)
  while (!lost.aborted) {
    const status = await write(stores.pick(), fencingToken, lost).catch((error) => {
      if (!lost.aborted) log(`write failed: ${error}`)
    })
    // Another leader has written since: this process was paused, and has not yet learned that it lost the lock.
    if (status === 409) break
    await pause(1000, lost)
  }
  log(shutdown.aborted ? 'stepping down' : 'lost the leadership')
}

/** @returns the HTTP status; undefined while no store is healthy */
async function write(
  store: Instance | undefined,
  fencingToken: number,
  lost: AbortSignal,
): Promise<number | undefined> {
  if (store === undefined) return undefined
  const response = await fetch(`http://${store.address}/`, {
    method: 'PUT',
    headers: { 'Fencing-Token': String(fencingToken) },
    signal: AbortSignal.any([lost, AbortSignal.timeout(5000)]),
  })
  await response.text()
  return response.status
}
