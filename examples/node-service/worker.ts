/**
 * The service `worker`. Each instance registers itself and tracks the healthy instances of `store`. One is elected, and
 * writes to the store once a second.
 *
 * Usage: worker.ts NAME
 */
import { connect } from 'proconsul/client'
import { discover } from './discover.ts'
import { campaign } from './elect.ts'
import { pause, shutdownSignal } from './signals.ts'

const id = `worker-${process.argv[2] ?? process.pid}`
const log = (message: string) => console.log(`${id}: ${message}`)
const shutdown = shutdownSignal()

// The agent's address, the CA and the token come from CONSUL_HTTP_ADDR, CONSUL_CACERT and CONSUL_HTTP_TOKEN_FILE.
const consul = connect({ keepAlive: true })

// If the process dies, its check becomes critical after 15 seconds, and the agent removes it a minute later.
const registration = await consul.announce(
  { Name: 'worker', ID: id },
  { deregisterAfter: '1m', onError: (error) => log(`heartbeat failed: ${error}`) },
)
log('registered')
const pickStore = discover(consul, 'store', shutdown, log)

await campaign(consul, { key: 'service/worker/leader', name: id, shutdown, log }, async (fencingToken, ended) => {
  while (!ended.aborted) {
    const status = await write(fencingToken, ended).catch((error) => {
      if (!ended.aborted) log(`write failed: ${error}`)
    })
    // Another leader has written since: this process was paused, and has not yet learned that it lost the lock.
    if (status === 409) return
    await pause(1000, ended)
  }
})

await registration.stop()
log('stopped')

/** @returns the HTTP status; undefined while no store is healthy */
async function write(fencingToken: number, ended: AbortSignal): Promise<number | undefined> {
  const store = pickStore()
  if (store === undefined) return undefined
  const response = await fetch(`http://${store}/`, {
    method: 'PUT',
    headers: { 'Fencing-Token': String(fencingToken) },
    signal: AbortSignal.any([ended, AbortSignal.timeout(5000)]),
  })
  await response.text()
  return response.status
}
