/**
 * The table of DNS queries used to compare our responses with Consul's. Used by the golden
 * test next to this file and by test/interop/dns/compare.ts.
 *
 * Each query is a line: `name TYPE`, followed by any of `tcp`, `edns=SIZE`, `ecs=ADDRESS/BITS`, `class=N`, and `random`
 * if the returned records are a random subset; or `raw` followed by the packet in hex.
 */
import { readFileSync } from 'node:fs'
import { parseIp } from '../base/net/ip.ts'
import { type Edns, FLAG, type Message, TYPE } from '../core/dns/message.ts'
import { encodeMessage } from '../wire/dns/dns.ts'

export const DNS_TESTDATA = new URL('./testdata/dns/', import.meta.url)

export interface TableQuestion {
  line: string
  bytes: Uint8Array
  network: 'udp' | 'tcp'
  random: boolean
}

/** The `PUT /v1/catalog/register` bodies of the catalog that the queries run against. */
export function readCatalog(): Record<string, unknown>[] {
  return JSON.parse(readFileSync(new URL('catalog.json', DNS_TESTDATA), 'utf8'))
}

/** @param newer read the queries for names that Consul 1.8.7 does not support */
export function readQuestions(newer = false): TableQuestion[] {
  const file = newer ? 'questions-newer.txt' : 'questions.txt'
  const lines = readFileSync(new URL(file, DNS_TESTDATA), 'utf8').split('\n')
  return lines.filter((line) => line !== '').map(parseQuestion)
}

const TYPE_NUMBERS: Record<string, number> = { ...TYPE, MX: 15 }

export function parseQuestion(line: string): TableQuestion {
  if (line.startsWith('raw ')) {
    return { line, bytes: Buffer.from(line.slice(4), 'hex'), network: 'udp', random: false }
  }
  // A name may contain an escaped space.
  const words = line.match(/(?:\\.|[^ \\])+/g) ?? []
  const [name, type, ...rest] = words
  const option = (key: string) => rest.find((word) => word.startsWith(`${key}=`))?.slice(key.length + 1)
  const question = { name: name!, type: TYPE_NUMBERS[type!]!, class: Number(option('class') ?? 1) }
  const message: Message = {
    id: 0x1234,
    flags: FLAG.recursionDesired,
    questions: [question],
    answers: [],
    authority: [],
    additional: [],
  }
  const size = option('edns')
  if (size !== undefined) message.edns = ednsOf(Number(size), option('ecs'))
  return {
    line,
    bytes: encodeMessage(message),
    network: rest.includes('tcp') ? 'tcp' : 'udp',
    random: rest.includes('random'),
  }
}

function ednsOf(udpSize: number, subnet: string | undefined): Edns {
  if (subnet === undefined) return { udpSize }
  const [text, bits] = subnet.split('/')
  const ip = parseIp(text!)!
  const isV4 = typeof ip === 'number'
  const address = isV4 ? Uint8Array.of(ip >>> 24, ip >>> 16, ip >>> 8, ip) : ip
  return { udpSize, subnet: { family: isV4 ? 1 : 2, sourceNetmask: Number(bits), scopeNetmask: 0, address } }
}
