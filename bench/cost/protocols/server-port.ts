/** Connects to the server port as a client agent does. */
import { connect } from 'node:net'
import { connect as connectTls, type TLSSocket } from 'node:tls'
import type { Cluster } from '../cluster.ts'

const FIRST_BYTES = { rpc: 0, tls: 3, bootstrap: 7, grpc: 8 }

export function dialServerPort(cluster: Cluster, protocol: 'rpc' | 'bootstrap' | 'grpc'): Promise<TLSSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port: cluster.ports.server.server, host: '127.0.0.1', noDelay: true }).on('error', reject)
    socket.write(Uint8Array.of(FIRST_BYTES[protocol === 'bootstrap' ? protocol : 'tls']), (error) => {
      if (error) return
      const secured = connectTls({ ...cluster.tls, socket }, () => {
        if (protocol === 'bootstrap') resolve(secured)
        else secured.write(Uint8Array.of(FIRST_BYTES[protocol]), () => resolve(secured))
      })
      secured.on('error', reject).unref()
    })
  })
}
