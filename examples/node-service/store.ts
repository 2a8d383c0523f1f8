/**
 * The service `store`: a resource that only the current leader may write to. It remembers the highest fencing token
 * that it has seen, and rejects lower ones. A real store would persist that number with the data.
 *
 * Usage: store.ts PORT
 */
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect } from 'proconsul/client'
import { aborted, shutdownSignal } from './signals.ts'

const port = Number(process.argv[2] ?? 8090)
const shutdown = shutdownSignal()
let highestToken = 0

const server = createServer((request, response) => {
  const token = Number(request.headers['fencing-token'])
  if (!Number.isSafeInteger(token)) return void response.writeHead(400).end('the header Fencing-Token is required\n')
  if (token < highestToken) return void response.writeHead(409).end('stale fencing token\n')
  if (token > highestToken) console.log(`store: accepting writes with token ${token}`)
  highestToken = token
  response.end('stored\n')
})
await once(server.listen(port, '127.0.0.1'), 'listening')

// The agent's address, the CA and the token come from CONSUL_HTTP_ADDR, CONSUL_CACERT and CONSUL_HTTP_TOKEN_FILE.
const registration = await connect().announce(
  { Name: 'store', Address: '127.0.0.1', Port: port },
  {
    check: () => (server.listening ? 'passing' : 'critical'),
    onError: (error) => console.error(`store: heartbeat failed: ${error}`),
  },
)
console.log('store: registered')

await aborted(shutdown)
// Deregister first, so that callers stop sending requests before the port closes.
await registration.stop().finally(() => server.close())
console.log('store: stopped')
