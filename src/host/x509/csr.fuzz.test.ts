/**
 * Fuzzes the hand-written CSR reader (fast-path.ts) against the library's (mesh.ts), with requests that are malformed
 * but correctly signed. FUZZ_SEED and FUZZ_ROUNDS choose other runs.
 */
import assert from 'node:assert/strict'
import { createPrivateKey, sign, X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { type Random, seededRandom } from '../../base/random.ts'
import { BITS, der, fromPem, OCTETS, pem, valuesOf } from './der.ts'
import * as quick from './fast-path.ts'
import * as mesh from './mesh.ts'
import type { AlternativeName } from './names.ts'

const SEED = Number(process.env.FUZZ_SEED ?? 1)
const ROUNDS = Number(process.env.FUZZ_ROUNDS ?? 1500)
const NOW = Date.UTC(2026, 0, 1)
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

const tbsOf = (certificate: string) => valuesOf(valuesOf(new X509Certificate(certificate).raw)![0]!.body)![0]!.raw

test('every CSR that the fast path accepts has the same names and yields the same certificate in the library', async (t) => {
  const key = { keyType: 'ec', keyBits: 256 }
  const root = { privateKey: '', certificate: '', clusterId: 'a', serial: 1, lifeMs: 1e12, now: NOW }
  const authority = await mesh.makeRoot({ ...root, ...key })
  const original = (await quick.request({ ...key, authority: false, names: NAMES }))!
  const privateKey = createPrivateKey(original.privateKey)
  const [tree] = treeOf(fromPem('CERTIFICATE REQUEST', original.request)!)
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
    const names = await quick.readNames({ request })
    if (names === undefined) continue
    accepted++
    const context = `seed ${SEED}, round ${round}:\n${request}`
    assert.deepEqual(await mesh.readNames({ request }).catch((error: Error) => error.message), names, context)
    const options = { request, names: NAMES, authority, serial: 2, now: NOW, lifeMs: 3_600_000 }
    const [fast, slow] = [(await quick.signLeaf(options))!, await mesh.signLeaf(options)]
    assert.deepEqual(tbsOf(fast.certificate), tbsOf(slow.certificate), context)
  }
  t.diagnostic(`${accepted} of ${ROUNDS} accepted`)
  assert.ok(accepted > ROUNDS / 50)
})

test('a CSR with two SAN lists is rejected on both paths', async () => {
  const { request, privateKey } = (await quick.request({
    keyType: 'ec',
    keyBits: 256,
    authority: false,
    names: NAMES,
  }))!
  const [tree] = treeOf(fromPem('CERTIFICATE REQUEST', request)!)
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
    assert.equal(await quick.readNames(twice), undefined)
    await assert.rejects(mesh.readNames(twice), /more than once/)
  }
})
