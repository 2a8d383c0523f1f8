/**
 * An HTTP service that knows nothing of the mesh. It listens only on loopback, and reaches its upstream through a local
 * port of its sidecar.
 *
 * Usage: app.ts NAME PORT [UPSTREAM_PORT]
 */
import { createServer } from 'node:http'

const [name, port, upstreamPort] = process.argv.slice(2)

async function respond(): Promise<string> {
  if (upstreamPort === undefined) return `hello from ${name}`
  try {
    const response = await fetch(`http://127.0.0.1:${upstreamPort}/`, { signal: AbortSignal.timeout(5000) })
    return `${name} got ${response.status}: ${(await response.text()).trim()}`
  } catch (error) {
    return `${name} cannot reach its sidecar: ${error}`
  }
}

createServer(async (_request, response) => response.end(`${await respond()}\n`)).listen(Number(port), '127.0.0.1', () =>
  console.log(`${name} is listening`),
)
