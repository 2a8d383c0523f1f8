/**
 * Fuzzes our CSR reader against that of @peculiar/x509, with requests that are malformed but correctly signed.
 * FUZZ_SEED and FUZZ_ROUNDS choose other runs.
 */
import assert from 'node:assert/strict'
import { createPrivateKey, sign } from 'node:crypto'
import { test } from 'node:test'
import * as x509 from '../../../test/support/x509-library.ts'
import { attempt } from '../../base/attempt.ts'
import { type Random, seededRandom } from '../../base/random.ts'
import { readCsr } from './csr.ts'
import { BITS, der, OCTETS, pem, valuesOf } from './der.ts'
import * as mesh from './mesh.ts'
import type { AlternativeName } from './names.ts'

const SEED = Number(process.env.FUZZ_SEED ?? 1)
const ROUNDS = Number(process.env.FUZZ_ROUNDS ?? 1500)
const NAMES: AlternativeName[] = [
  { type: 'url', value: 'spiffe://a.consul/ns/default/dc/dc1/svc/web' },
  { type: 'dns', value: 'web.internal' },
  { type: 'ip', value: '127.0.0.1' },
  { type: 'email', value: 'a@b' },
]
const TAGS = [
  0x01, 0x02, 0x03, 0x04, 0x05, 0x06, 0x0c, 0x24, 0x30, 0x31, 0x81, 0x82, 0x86, 0x87, 0x88, 0xa0, 0xa2, 0xa4,
]

interface Node {
  tag: number
  content: Buffer | Node[]
  /** Its length is encoded in more bytes than needed. */
  padded?: boolean
}

/** Also descends into octet strings, which hold the values of extensions. */
function treeOf(bytes: Buffer): Node[] {
  return valuesOf(bytes)!.map(({ tag, body }) => ({ tag, content: tag & 0x20 || tag === OCTETS ? treeOf(body) : body }))
}

function encode({ tag, content, padded }: Node): Buffer {
  const body = Array.isArray(content) ? Buffer.concat(content.map(encode)) : content
  return padded ? Buffer.concat([Buffer.of(tag, 0x82, body.length >> 8, body.length), body]) : der(tag, body)
}

function copy(node: Node): Node {
  return { ...node, content: Array.isArray(node.content) ? node.content.map(copy) : Buffer.from(node.content) }
}

/** Every node below the root, as its siblings and its position among them. */
function positionsIn({ content }: Node): [Node[], number][] {
  return Array.isArray(content)
    ? content.flatMap((child, at) => [[content, at] as [Node[], number], ...positionsIn(child)])
    : []
}

function mutate(root: Node, random: Random): void {
  const pick = <T>(list: readonly T[]) => list[random.int(list.length)]!
  const positions = positionsIn(root)
  if (positions.length === 0) return
  const [siblings, at] = pick(positions)
  const node = siblings[at]!
  const [others, other] = pick(positions)
  pick([
    () => siblings.splice(at, 1),
    () => siblings.splice(at, 0, copy(node)),
    () => siblings.splice(at + random.int(2), 0, copy(others[other]!)),
    () => siblings.reverse(),
    () => Object.assign(node, { tag: pick(TAGS) }),
    () => Object.assign(node, { padded: true }),
    () => Object.assign(node, { content: Buffer.from(random.bytes(random.int(6))) }),
    () => {
      if (!Array.isArray(node.content)) node.content[random.int(node.content.length)]! ^= 1 << random.int(8)
    },
    // A second version of the node, which a parser may prefer to the first.
    () => {
      const twin = copy(node)
      mutate(twin, random)
      siblings.splice(at, 0, twin)
    },
  ])()
}

const bytesOf = (text: string) => Buffer.from(x509.PemConverter.decodeFirst(text))

/** @returns undefined if the library rejects the request, as it does one with a name of a type that it does not know */
function readByLibrary(text: string) {
  return attempt(() => {
    const request = new x509.Pkcs10CertificateRequest(text)
    const lists = request
      .getExtensions('2.5.29.17')
      .map(({ rawData }) => new x509.SubjectAlternativeNameExtension(rawData))
    const names = lists.flatMap((list) => list.names.toJSON())
    return {
      publicKey: Buffer.from(request.publicKey.rawData),
      names: [...names].filter(({ type }) => NAMES.some((each) => each.type === type)),
    }
  })
}

test('the library finds the same key and names in every CSR that both accept', async (t) => {
  const original = await mesh.request({ keyType: 'ec', keyBits: 256, authority: false, names: NAMES })
  const privateKey = createPrivateKey(original.privateKey)
  const [tree] = treeOf(bytesOf(original.request))
  const random = seededRandom(SEED)
  let accepted = 0
  for (let round = 0; round < ROUNDS; round++) {
    const mutant = copy(tree!)
    for (let count = 1 + random.int(2); count > 0; count--) mutate(mutant, random)
    const [info, , signature] = mutant.content as Node[]
    if (signature?.tag === BITS) {
      signature.content = Buffer.concat([Buffer.of(0), sign('sha256', encode(info!), privateKey)])
    }
    const request = pem('CERTIFICATE REQUEST', encode(mutant))
    const ours = attempt(() => readCsr(request))
    const theirs = ours && readByLibrary(request)
    if (ours === undefined || theirs === undefined) continue
    accepted++
    const context = `seed ${SEED}, round ${round}:\n${request}`
    assert.deepEqual({ publicKey: ours.publicKey, names: ours.names }, theirs, context)
  }
  t.diagnostic(`${accepted} of ${ROUNDS} accepted`)
  assert.ok(accepted > ROUNDS / 50)
})

test('a CSR with two SAN lists is rejected', async () => {
  const { request, privateKey } = await mesh.request({
    keyType: 'ec',
    keyBits: 256,
    authority: false,
    names: NAMES,
  })
  const [tree] = treeOf(bytesOf(request))
  const child = (node: Node, ...path: number[]) => path.reduce((each, at) => (each.content as Node[])[at]!, node)
  // In one extension request, and in two.
  for (const path of [
    [0, 3, 0, 1, 0],
    [0, 3],
  ]) {
    const mutant = copy(tree!)
    const list = child(mutant, ...path).content as Node[]
    list.push(copy(list[0]!))
    const signature = sign('sha256', encode(child(mutant, 0)), createPrivateKey(privateKey))
    child(mutant, 2).content = Buffer.concat([Buffer.of(0), signature])
    const twice = { request: pem('CERTIFICATE REQUEST', encode(mutant)) }
    await assert.rejects(mesh.readNames(twice), /more than once|duplicate extension/)
  }
})
