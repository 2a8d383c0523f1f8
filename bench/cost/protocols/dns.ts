/** The name forms of the DNS interface, queried over TCP, where a message may be largest. */
import { connect } from 'node:net'
import { MESSAGE_BYTES_MAX, TYPE } from '../../../src/core/dns/message.ts'
import { LOOKUP_LABELS } from '../../../src/core/dns/name.ts'
import { CLOSED, listOf, type Operation, type Outcome, structOf, TEXT } from '../operation.ts'
import { itemsOf, type Value, valueAt } from '../value.ts'

const LABEL_BYTES_MAX = 63
const NAMES: Record<string, string> = { node: 'mine', query: 'find', addr: '7f000009' }
const SUFFIXES = [...[...LOOKUP_LABELS].map((label) => `${label}.consul`), 'in-addr.arpa', 'ip6.arpa', 'invalid']
const OPT = 41
const CLIENT_SUBNET = 8
const POINTER_TO_FIRST_NAME = 0xc00c

/** `labels` precede the lookup label and `locality` follows it. `questions` and `options` add those to the message. */
const SHAPE = structOf({ labels: listOf(TEXT), locality: listOf(TEXT), questions: listOf(TEXT), options: listOf(TEXT) })

export function dnsOperations(): Operation[] {
  return SUFFIXES.map((suffix) => ({
    id: `dns ${suffix}`,
    shape: SHAPE,
    examples: [TYPE.A, TYPE.SRV, TYPE.ANY].map((type) => ({ type, labels: [NAMES[suffix.split('.')[0]!] ?? 'web'] })),
    writes: false,
    bytesMax: () => MESSAGE_BYTES_MAX,
    encode(request) {
      const message = encodeQuery(suffix, request)
      return {
        bytes: message.length,
        send: ({ cluster, via }, signal) => send(cluster.ports[via].dns, message, signal),
      }
    },
  }))
}

const words = (...values: number[]) => Buffer.from(values.flatMap((value) => [(value >> 8) & 0xff, value & 0xff]))

function encodeLabels(texts: Value[]): Buffer {
  const parts: Buffer[] = []
  for (const bytes of texts.flatMap((text) => String(text).split('.')).map((label) => Buffer.from(label))) {
    for (let at = 0; at < bytes.length; at += LABEL_BYTES_MAX) {
      const label = bytes.subarray(at, at + LABEL_BYTES_MAX)
      parts.push(Buffer.of(label.length), label)
    }
  }
  return Buffer.concat(parts)
}

function encodeQuery(suffix: string, request: Value): Buffer {
  const part = (name: string) => itemsOf(valueAt(request, [name]))
  const typeAndClass = words(Number(valueAt(request, ['type'])), 1)
  const [lookup = '', ...domain] = suffix.split('.')
  const name = encodeLabels([...part('labels'), lookup, ...part('locality'), ...domain])
  const questions = part('questions').flatMap((text) => [
    encodeLabels([text]),
    words(POINTER_TO_FIRST_NAME),
    typeAndClass,
  ])
  const options = Buffer.concat(
    part('options').flatMap((text) => [
      words(CLIENT_SUBNET, Buffer.byteLength(String(text))),
      Buffer.from(String(text)),
    ]),
  )
  const header = words(1, 0, 1 + part('questions').length, 0, 0, 1)
  const edns = [Buffer.of(0), words(OPT, MESSAGE_BYTES_MAX, 0, 0, options.length), options]
  return Buffer.concat([header, name, Buffer.of(0), typeAndClass, ...questions, ...edns])
}

function send(port: number, message: Buffer, signal: AbortSignal): Promise<Outcome> {
  if (message.length > MESSAGE_BYTES_MAX)
    return Promise.resolve({ verdict: 'too-large', status: 'does not fit a frame' })
  return new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1', signal })
    for (const event of ['error', 'close']) socket.on(event, () => resolve(CLOSED))
    socket.once('data', (response: Buffer) => {
      const rcode = (response[5] ?? 0) & 0xf
      resolve({ verdict: rcode === 0 ? 'accepted' : 'refused', status: `rcode ${rcode}` })
      socket.destroy()
    })
    socket.write(Buffer.concat([words(message.length), message]))
  })
}
