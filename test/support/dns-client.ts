/** A DNS client for tests. It uses a third-party codec, which checks Proconsul's encoding independently. */
import { createSocket } from 'node:dgram'
import dnsPacket, { type DecodedPacket, type OptAnswer, type RecordType } from 'dns-packet'

/** Response timeout. Packets are not lost on loopback, so it can be generous. */
const WAIT_MS = 30_000

/** Queries like `dig`: one question over UDP, with recursion desired. */
export function queryDns(
  port: number,
  name: string,
  type: RecordType = 'A',
  host = '127.0.0.1',
  udpPayloadSize?: number,
): Promise<DecodedPacket> {
  const question = dnsPacket.encode({
    type: 'query',
    id: 1 + Math.floor(Math.random() * 0xfffe),
    flags: dnsPacket.RECURSION_DESIRED,
    questions: [{ type, name }],
    additionals: udpPayloadSize === undefined ? [] : [{ type: 'OPT', name: '.', udpPayloadSize } as OptAnswer],
  })
  return new Promise((done, fail) => {
    const socket = createSocket('udp4')
    const timer = setTimeout(() => end(() => fail(new Error(`no answer for ${name}`))), WAIT_MS)
    const end = (settle: () => void) => {
      clearTimeout(timer)
      socket.close()
      settle()
    }
    socket.on('error', (error) => end(() => fail(error)))
    socket.on('message', (answer) => end(() => done(dnsPacket.decode(answer))))
    socket.send(question, port, host)
  })
}
