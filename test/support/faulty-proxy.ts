/** A TCP proxy on loopback that makes the server behind it look frozen or stopped. */
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { freePorts } from './process.ts'

/**
 * `frozen`: accepts connections, and passes nothing on. `down`: resets connections, and refuses new ones.
 * `loses-responses`: passes a request on, and resets the connection instead of responding.
 */
export type ProxyMode = 'up' | 'frozen' | 'down' | 'loses-responses'

export interface FaultyProxy {
  url: string
  set(mode: ProxyMode): Promise<void>
}

export async function startFaultyProxy(targetPort: number): Promise<FaultyProxy> {
  const { http: port } = await freePorts()
  const sockets = new Set<Socket>()
  let mode: ProxyMode = 'up'
  const server = createServer((client) => {
    const target = connect(targetPort, '127.0.0.1')
    sockets.add(client)
    client.on('data', (data) => mode === 'frozen' || target.write(data))
    target.on('data', (data) => {
      if (mode === 'loses-responses') client.resetAndDestroy()
      else if (mode !== 'frozen') client.write(data)
    })
    target.on('error', () => {}).on('close', () => mode === 'frozen' || client.end())
    client.on('error', () => {})
    client.on('close', () => {
      sockets.delete(client)
      target.destroy()
    })
  })

  async function set(next: ProxyMode): Promise<void> {
    // What a frozen connection has dropped cannot be made up for.
    if (next === 'down' || mode === 'frozen') for (const socket of sockets) socket.destroy()
    mode = next
    if (next === 'down' && server.listening) await once(server.close(), 'close')
    if (next !== 'down' && !server.listening) await once(server.listen(port, '127.0.0.1'), 'listening')
  }

  await set('up')
  return { url: `http://127.0.0.1:${port}`, set }
}
