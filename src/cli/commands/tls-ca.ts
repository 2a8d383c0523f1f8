/** `consul tls ca create`: creates a CA for the agents of a cluster. */
import { createPublicKey } from 'node:crypto'
import { messageOf } from '../../base/message-of.ts'
import { makeCertificate, newSerial } from '../../host/x509/certificate.ts'
import { newKey, pemOfKey } from '../../host/x509/keys.ts'
import { command, fail } from '../command.ts'
import { boolFlag, intFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { createFiles, fileExists } from '../new-files.ts'
import { daysAfter } from '../signing.ts'

const DAYS = 1825
/** Lifetime used for -days=0. */
const DAYS_IF_ZERO = 365

const create = command({
  usage: 'consul tls ca create [options]',
  about: 'Creates a certificate authority (CA) and writes its certificate and private key to the current directory.',
  flags: [
    stringsFlag(
      'additional-name-constraint',
      'Additional domain that the CA may sign certificates for. Used with -name-constraint. May be repeated.',
    ),
    stringFlag('cluster-id', 'Cluster ID. If set, the CA certificate gets a SPIFFE URI built from it and -domain.'),
    stringFlag('common-name', 'Common name of the CA.'),
    intFlag('days', 'Number of days the certificate is valid.', String(DAYS)),
    stringFlag('domain', 'Consul domain of the cluster. Used in the file names and by -name-constraint.', '"consul"'),
    boolFlag(
      'name-constraint',
      'Restrict the CA to localhost, -domain and any -additional-name-constraint. The constraint cannot be extended later.',
    ),
  ],
  parseErrorPrefix: 'Failed to parse args',
  async run(io, flags) {
    const domain = flags.domain ?? 'consul'
    const [certificateFile, keyFile] = [`${domain}-agent-ca.pem`, `${domain}-agent-ca-key.pem`]
    const existing = [certificateFile, keyFile].find(fileExists)
    if (existing !== undefined) return fail(io, `${existing} already exists.`)
    const clusterId = flags['cluster-id'] ?? ''
    const [now, serial, key] = [Date.now(), newSerial(), await newKey()]
    try {
      const certificate = await makeCertificate({
        subject: flags['common-name'] || `Consul Agent CA ${serial}`,
        serial,
        notBefore: now,
        notAfter: daysAfter(now, (flags.days ?? DAYS) || DAYS_IF_ZERO),
        publicKey: createPublicKey(key),
        signer: { key },
        use: 'authority',
        names: clusterId === '' ? [] : [{ type: 'url', value: `spiffe://${clusterId}.${domain}`.toLowerCase() }],
        permittedDomains: flags['name-constraint']
          ? [...(flags['additional-name-constraint'] ?? []), domain, 'localhost']
          : [],
      })
      createFiles([
        { path: certificateFile, text: certificate },
        { path: keyFile, text: pemOfKey(key), secret: true },
      ])
    } catch (error) {
      return fail(io, messageOf(error))
    }
    io.out(`==> Saved ${certificateFile}`)
    io.out(`==> Saved ${keyFile}`)
    return 0
  },
})

export const commands = { 'tls ca create': create }
