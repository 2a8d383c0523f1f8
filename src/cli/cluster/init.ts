/** `consul cluster init`: sets up the first server of a secured cluster, or lets a running cluster adopt enrollment. */

import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { MANAGEMENT_TOKEN_FILE, type NodeState } from '../../agent/enrollment/folder.ts'
import { createPermit } from '../../agent/enrollment/permit.ts'
import { makeVoucher, randomHex } from '../../agent/enrollment/secrets.ts'
import { ownAddresses } from '../../agent/enrollment/servers.ts'
import { uuid } from '../../base/random.ts'
import { certificateBlocks } from '../../base/text/pem.ts'
import type { Host } from '../../host/host.ts'
import { isRoot } from '../../host/process/accounts.ts'
import { makeAgentCa } from '../../host/x509/agent-ca.ts'
import { certificatesIn } from '../../host/x509/der.ts'
import { pemOfKey } from '../../host/x509/keys.ts'
import { makeTrustStore } from '../../host/x509/trust-store.ts'
import type { NodeClaim, Trust } from '../../model/cluster/enrollment.ts'
import { command, fail } from '../command.ts'
import { boolFlag, stringFlag } from '../flag-kinds.ts'
import { readTextFile } from '../input.ts'
import { shellPath } from '../kv/display.ts'
import { signerOf } from '../signing.ts'
import { MACHINE_FLAGS, type Machine } from './machine.ts'
import { readNamedFile } from './root-files.ts'
import { reportFiles, setUpMachine } from './setup.ts'

type Authority = Pick<Trust, 'Roots' | 'Chain'> & { key: string }

export const init = command({
  usage: 'consul cluster init [options]',
  about: `Sets up this machine as the first server of a secured cluster, with ACLs that deny by default, verified TLS and encrypted gossip. It creates a CA, and writes configuration and PEM files. It overwrites none, does not start the agent, and can be repeated after a failure.

With -adopt, it sets up one server of a running, secured cluster to renew its certificate and to admit machines, with the CA that the cluster already has.`,
  flags: [
    ...MACHINE_FLAGS,
    boolFlag('adopt', 'Keep the data, the CA and the gossip key of an existing cluster. Requires -ca and -ca-key.'),
    stringFlag(
      'ca',
      'With -adopt: the file with the CA that signs the certificates of the servers, and then its issuers.',
    ),
    stringFlag('ca-key', 'With -adopt: the file with the private key of that CA.'),
    stringFlag('datacenter', 'The name of the datacenter.', '"dc1"'),
  ],
  async run(io, flags, args) {
    const { adopt = false, ca = '', 'ca-key': caKey = '' } = flags
    if (args.length > 0) return fail(io, `Too many arguments (expected 0, got ${args.length})`)
    if (adopt !== (ca !== '') || adopt !== (caKey !== ''))
      return fail(io, '-adopt, -ca and -ca-key must be used together')
    return setUpMachine(io, flags, 'Error setting up the cluster', async (machine, host) => {
      const { state: earlier, isComplete } = await machine.earlierRun()
      if (isComplete) {
        for (const line of machine.unchanged(earlier!, 'server')) io.out(line)
        return []
      }
      if (flags.datacenter !== undefined) machine.require({ datacenter: flags.datacenter })
      else machine.suggest({ datacenter: 'dc1' })
      if (adopt) requireAdoptable(machine)
      else if (earlier === undefined) requireNewCluster(machine)
      const adopted = adopt ? adoptedAuthority(machine.formerConfig(), ca, caKey) : undefined
      machine.expect({ primary_datacenter: flags.datacenter ?? String(machine.existing.get('datacenter') || 'dc1') })
      const claim = await machine.claim('server', earlier)
      const config = machine.config()
      const state =
        earlier ?? firstState(host, claim, adopted ?? (await newAuthority(host)), adopt ? undefined : config)
      const isNewCluster = !adopt && !machine.hasServerData() && state.Servers.length === 1
      // The leader creates no other token if one is configured.
      const firstToken = () => config.acl.initialManagement || uuid(host.random)
      if (isNewCluster) await machine.folder.secret(MANAGEMENT_TOKEN_FILE, firstToken)
      if (isNewCluster) state.Permit ??= await createPermit(machine.folder)
      reportFiles(io, await machine.write(state))
      return adopt ? AFTER_ADOPTION : nextSteps(machine)
    })
  },
})

const AFTER_ADOPTION = [
  '',
  'Then make this server the leader with consul operator raft transfer-leader. For each other machine, create a token',
  'with consul cluster token create -node=NAME, stop its agent, and run consul cluster join there.',
]

const nextSteps = ({ isInImage, folder }: Machine) => [
  '',
  'Then create a token for each further machine, with -server for a server:',
  '',
  `    ${isInImage ? 'docker exec CONTAINER ' : ''}consul cluster token create -token-file=${shellPath(join(folder.path, MANAGEMENT_TOKEN_FILE))}`,
  '',
  'That file holds the management token, which has full access. Keep a copy of it in a safe place.',
]

function requireNewCluster(machine: Machine): void {
  if (machine.hasServerData()) {
    throw new Error(`${machine.dataDir} has the data of a server: use -adopt to keep it, or another -data-dir`)
  }
  if (Number(machine.existing.get('bootstrap_expect')) > 1) {
    throw new Error(`${machine.existing.origin('bootstrap_expect')}, but the first server starts alone: remove it`)
  }
}

function requireAdoptable(machine: Machine): void {
  const { server, acl, gossip, tls, datacenter, primaryDatacenter } = machine.formerConfig()
  const requirements = {
    'be a server': server,
    'have ACLs that deny by default': acl.enabled && acl.defaultPolicy === 'deny',
    'have a gossip key in encrypt': gossip.key !== undefined,
    'verify certificates for RPC': tls.internalRpc.verifyIncoming && tls.internalRpc.verifyServerHostname,
    'be in the primary datacenter. A secondary adopts enrollment with consul cluster join':
      datacenter === primaryDatacenter,
  }
  const missing = Object.entries(requirements).find(([, isMet]) => !isMet)?.[0]
  if (missing !== undefined)
    throw new Error(`for -adopt, the agent that ${machine.configDir} configures must ${missing}`)
}

async function newAuthority(host: Host): Promise<Authority> {
  const { certificate, privateKey } = await makeAgentCa({ now: host.date() })
  return { Roots: [certificate], Chain: [], key: privateKey }
}

function adoptedAuthority({ tls }: RuntimeConfig, caFile: string, keyFile: string): Authority {
  const read = isRoot() ? readNamedFile : undefined
  const text = readTextFile(caFile, 'Error reading CA', read)
  const { certificate, key } = signerOf(text, readTextFile(keyFile, 'Error reading CA key', read))
  const trusted = tls.internalRpc.options.ca
  try {
    makeTrustStore(trusted).verify(certificatesIn(text), { usage: 'any' })
  } catch (cause) {
    throw new Error(`the agents do not trust the CA in ${caFile}, or it has expired`, { cause })
  }
  const given = certificateBlocks(text).map((block) => new X509Certificate(block.text))
  const Chain = given.filter((each) => !each.checkIssued(each)).map(String)
  return { Roots: [...new Set([certificate, ...trusted])], Chain, key: pemOfKey(key) }
}

/** @param founder the configuration of a server that starts a new cluster */
function firstState(host: Host, claim: NodeClaim, authority: Authority, founder: RuntimeConfig | undefined): NodeState {
  const { Roots, Chain, key } = authority
  const Nonce = randomHex(host.random, 4)
  return {
    Claim: { ...claim, Voucher: makeVoucher(key, claim, host.date()) },
    Trust: { Version: 1, Nonce, Step: 'idle', Roots, Chain, FormerRoots: [], GossipKeyHash: '' },
    CAKeys: [key],
    Servers: founder === undefined ? [] : [ownAddresses(founder)],
  }
}
