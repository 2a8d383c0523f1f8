/** Certificate chains to verify: named ones with their expected verdicts, and seeded random ones. */
import type { Usage } from '../../../src/host/x509/path.ts'
import type { KeyName, Spec } from './build.ts'

export interface Case {
  chain: Spec[]
  anchors: Spec[]
  usage?: Usage
  name?: string
}

export const ROOT: Spec = { name: 'root', key: 'P-256 root', ca: true, keyUsage: 0x06 }
export const MIDDLE: Spec = { name: 'middle', key: 'P-256 middle', issuer: ROOT, ca: true, keyUsage: 0x06 }
export const LEAF: Spec = {
  name: 'leaf',
  key: 'P-256 leaf',
  issuer: MIDDLE,
  names: ['dns:server.dc1.consul', 'dns:localhost', 'ip:7f000001'],
}

function varied(leaf: Partial<Spec>, middle: Partial<Spec> = {}, root: Partial<Spec> = {}): Case {
  const anchor = { ...ROOT, ...root }
  const issuer = { ...MIDDLE, issuer: anchor, ...middle }
  return { chain: [{ ...LEAF, issuer, ...leaf }, issuer], anchors: [anchor] }
}

const SHARED: Spec = { ...LEAF, issuer: undefined, ca: false, keyUsage: 0xa0 }
const OTHER_ROOT: Spec = { ...ROOT, key: 'P-256 other' }
const EXPIRED = { days: [-9, -1] } as const
const UNKNOWN_CRITICAL = { extra: [['2a0304', true, '0500']] } as const

/** Valid for both server and client, under the names of `LEAF`. */
export const ACCEPTED: Record<string, Case> = {
  'a leaf, an intermediate and a root': varied({}),
  'an intermediate as the only anchor': { chain: [LEAF], anchors: [MIDDLE] },
  'an intermediate as the only anchor, also sent': { chain: [LEAF, MIDDLE, ROOT], anchors: [MIDDLE] },
  'the leaf as its own anchor': { chain: [LEAF], anchors: [LEAF] },
  'one shared self-signed certificate': { chain: [SHARED], anchors: [SHARED] },
  'the order leaf, root, intermediate': { chain: [LEAF, ROOT, MIDDLE], anchors: [ROOT] },
  'extended key usage "any" in the leaf': varied({ usages: ['any'] }),
  'extended key usage "any" in the CA': varied({ usages: ['server', 'client'] }, { usages: ['any'] }),
  'two roots of one name, the right one last': { chain: [LEAF, MIDDLE], anchors: [OTHER_ROOT, ROOT] },
  'two roots of one name, the right one first': { chain: [LEAF, MIDDLE], anchors: [ROOT, OTHER_ROOT] },
  'a leaf named like its CA, without key IDs': { chain: [{ ...LEAF, name: 'root', issuer: ROOT }], anchors: [ROOT] },
  'key usage without digitalSignature': varied({ keyUsage: 0x10 }),
  'an RSA key for key encipherment only': varied({ key: 'rsa2048 a', keyUsage: 0x20 }),
  'an expired intermediate before its renewal': { chain: [LEAF, { ...MIDDLE, ...EXPIRED }, MIDDLE], anchors: [ROOT] },
  'a cross-signed root': {
    chain: [LEAF, MIDDLE, ROOT, { ...ROOT, issuer: { name: 'old', key: 'P-256 other' } }],
    anchors: [{ ...OTHER_ROOT, name: 'old' }],
  },
  'a version 1 root': varied({}, {}, { version: 1 }),
  'RSA-PSS signatures': varied({ pssSalt: 32 }, { key: 'rsa2048 a' }),
  'names within constraints': varied({}, { permitted: ['dns:consul', 'dns:localhost', 'ip:7f000000ff000000'] }),
}

/** Chains to reject, each with a pattern for the expected error. */
export const REJECTED: Record<string, [Case, RegExp]> = {
  'another root of the same name': [{ chain: [LEAF, MIDDLE, ROOT], anchors: [OTHER_ROOT] }, /unknown authority/],
  'a missing intermediate': [{ chain: [LEAF], anchors: [ROOT] }, /unknown authority/],
  'an expired leaf': [varied(EXPIRED), /has expired/],
  'an expired intermediate': [varied({}, EXPIRED), /has expired.*"middle"/],
  'an expired root': [varied({}, {}, EXPIRED), /has expired.*"root"/],
  'an intermediate that is not yet valid': [varied({}, { days: [1, 9] }), /not yet valid.*is before/],
  'an issuer without the CA flag': [varied({}, { ca: false }), /cannot sign this kind/],
  'an issuer without basic constraints': [varied({}, { ca: undefined }), /cannot sign this kind/],
  'an anchor without the CA flag': [varied({}, {}, { ca: undefined }), /cannot sign this kind/],
  'a version 1 intermediate': [varied({}, { version: 1 }), /not authorized to sign other/],
  'an issuer without keyCertSign': [varied({}, { keyUsage: 0x80 }), /cannot sign this kind/],
  'an exceeded path length': [varied({}, {}, { pathLength: 0 }), /too many intermediates/],
  'a leaf for email': [varied({ usages: ['email'] }), /incompatible key usage/],
  'a CA for email': [varied({ usages: ['server', 'client'] }, { usages: ['email'] }), /incompatible key usage/],
  'a name that is not permitted': [varied({}, {}, { permitted: ['dns:consul'] }), /"localhost" is not permitted/],
  'an excluded address': [varied({}, { excluded: ['ip:7f000000ff000000'] }), /excluded by constraint "127.0.0.0\/8"/],
  'a critical constraint on directory names': [varied({}, { permitted: ['dir:leaf'] }), /unhandled critical/],
  'an unknown critical extension in the leaf': [varied(UNKNOWN_CRITICAL), /unhandled critical/],
  'an unknown critical extension in the root': [varied({}, {}, UNKNOWN_CRITICAL), /unhandled critical/],
  'a SHA-1 signature': [varied({}, { hash: 'sha1' }), /insecure algorithm ECDSA-SHA1/],
  'an MD5 signature': [varied({}, { hash: 'md5' }, { key: 'rsa2048 a' }), /insecure algorithm MD5-RSA/],
  'a CA with a 512-bit key': [varied({}, {}, { key: 'rsa512 a' }), /unsupported type or size/],
  'a missing required policy': [varied({}, { requireExplicitPolicy: 0 }), /invalid policies/],
}

const NAMES = [
  ...['dns:a.example', 'dns:b.a.example', 'dns:*.a.example', 'dns:B.A.Example', 'dns:xa.example', 'dns:other.test'],
  ...['dns:b*.a.example', 'dns:a.example.', 'dns:*', 'dns:', 'ip:0a000001', 'ip:0a010001', 'dir:x'],
  ...[`ip:${'0'.repeat(31)}1`, `ip:${'0'.repeat(20)}ffff0a000001`, 'uri:spiffe://a.example/svc/web', 'uri:urn:x'],
  ...['uri:https://u@b.a.example:1/', 'uri:https://10.0.0.1/', 'email:me@a.example', 'email:Me@B.a.example', 'email:x'],
]
const CONSTRAINTS = [
  ...['dns:a.example', 'dns:.a.example', 'dns:b.a.example', 'dns:EXAMPLE', 'dns:test', 'dns:', 'dns:a..example'],
  ...['ip:0a000000ffff0000', 'ip:0a000000ff000000', `ip:${'0'.repeat(64)}`, 'ip:0a000000ff00ff00', 'dir:x'],
  ...['uri:a.example', 'uri:.a.example', 'email:a.example', 'email:me@a.example', 'email:me@b.a.example'],
]
const HOSTS = [
  ...['a.example', 'b.a.example', 'B.a.example.', 'c.b.a.example', 'bb.a.example', '*.a.example', 'a.example.'],
  ...['10.0.0.1', '::1', '[::1]', '::ffff:10.0.0.1', 'leaf', '-.a.example'],
]
const EXTRAS = [
  ['2a0304', true, '0500'],
  ['2a0304', false, '0500'],
  ['551d13', false, '3000'],
  ['551d0e', true, '040101'],
  ['551d11', true, '3000'],
  ['551d1f', true, '300b3009a007a0058603613a62'],
  ['2b06010505070101', false, '3011300f06082b060105050730018603613a62'],
  ['2b06010505070101', true, '3011300f06082b060105050730018603613a62'],
] as const
const RARE_KEYS: KeyName[] = ['P-224 a', 'P-384 a', 'secp256k1 a', 'rsa512 a', 'rsa1024 a', 'rsa2048 a']

/** @param random uniform in [0, 1). @param mutate flip bits in one certificate; all keys are then fixed */
export function randomCase(random: () => number, mutate: boolean): Case {
  const pick = <T>(list: readonly T[]) => list[Math.floor(random() * list.length)]!
  const some = <T>(list: readonly T[]) => [...new Set(Array.from({ length: pick([1, 1, 2, 3]) }, () => pick(list)))]
  // Each case favors one theme, so that its rules interact without the chain failing for an unrelated reason.
  const theme = pick(['structure', 'names', 'constraints', 'policies', 'usages', 'algorithms'])
  const maybe = <T>(of: string, chance: number, make: () => T) =>
    random() < (of === theme ? chance : chance / 20) ? make() : undefined

  function spec(level: number, issuer: Spec | undefined, isLeaf: boolean): Spec {
    const rare = isLeaf || mutate ? undefined : maybe('algorithms', 0.4, () => pick(RARE_KEYS))
    return {
      name: maybe('structure', 0.15, () => issuer?.name) ?? (isLeaf ? 'leaf' : `ca${level}`),
      key: rare ?? `${mutate ? 'ed25519' : pick(['P-256', 'ed25519'] as const)} ${level}`,
      issuer: issuer && { name: issuer.name, key: issuer.key },
      ca: (maybe('structure', 0.1, () => pick([{ ca: isLeaf }, { ca: undefined }])) ?? { ca: !isLeaf }).ca,
      version: maybe('structure', 0.05, () => 1),
      days: maybe('structure', 0.1, () =>
        pick([
          [-9, -1],
          [1, 9],
          [0, 0],
          [-1, 20_000],
        ] as const),
      ),
      pathLength: maybe('structure', 0.3, () => pick([0, 1, 2])),
      keyIds: random() < 0.5,
      keyUsage: maybe('usages', 0.3, () => pick([0x80, 0x20, 0x04, 0x86, 0x86])),
      usages: maybe('usages', 0.5, () => some(['server', 'client', 'email', 'any'] as const)),
      hash: maybe('algorithms', 0.3, () => pick(['md5', 'sha1', 'sha384'] as const)),
      pssSalt: issuer?.key === 'rsa2048 a' ? pick([undefined, 32, 20]) : undefined,
      names: isLeaf && random() < 0.95 ? some(NAMES) : maybe('constraints', 0.15, () => some(NAMES)),
      permitted: maybe('constraints', 0.3, () => some(CONSTRAINTS)),
      excluded: maybe('constraints', 0.3, () => some(CONSTRAINTS)),
      policies: maybe('policies', 0.9, () => some([0, 1, 2, 3])),
      mappings: maybe('policies', 0.3, () =>
        some([
          [1, 2],
          [1, 3],
          [2, 1],
          [3, 2],
          [0, 1],
        ] as const),
      ),
      requireExplicitPolicy: maybe('policies', 0.5, () => pick([0, 0, 1, 2, 3])),
      inhibitPolicyMapping: maybe('policies', 0.2, () => pick([0, 1])),
      inhibitAnyPolicy: maybe('policies', 0.2, () => pick([0, 1])),
      extra: maybe('algorithms', 0.2, () => [pick(EXTRAS)]),
    }
  }

  const depth = pick([0, 1, 1, 2, 2, 3, 4])
  const path: Spec[] = []
  for (let level = 0; level <= depth; level++) path.unshift(spec(level, path[0], level === depth))
  if (mutate) pick(path).mutation = [random(), pick([1, 2, 4, 8, 16, 32, 64, 128, 255])]
  const [leaf, ...issuers] = path as [Spec, ...Spec[]]

  // Decoys: the same name with another key, reissues with other fields, and cross-signatures, which can form loops.
  const decoys = issuers.flatMap((original, at): Spec[] => {
    if (random() > (theme === 'structure' ? 0.6 : 0.15)) return []
    const { name, key } = original
    const signer = pick(issuers)
    return [
      pick([
        { ...original, key: 'ed25519 decoy' },
        { ...spec(at, undefined, false), name, key, issuer: original.issuer },
        { ...original, pssSalt: undefined, issuer: { name: signer.name, key: signer.key } },
      ] as const),
    ]
  })
  const shuffled = (list: Spec[]) =>
    list
      .map((each) => ({ each, order: random() }))
      .sort((a, b) => a.order - b.order)
      .map(({ each }) => each)
  return {
    chain: [leaf, ...shuffled([...issuers, ...decoys].filter(() => random() < 0.95))],
    anchors: shuffled([random() < 0.75 ? path.at(-1)! : pick(path), ...decoys.filter(() => random() < 0.4)]),
    usage: pick(['server', 'client', 'any']),
    name: maybe('names', 1, () => pick(HOSTS)),
  }
}
