/** RPC methods of the Connect CA. Source: Consul's agent/consul/connect_ca_endpoint.go. */

import type { CaRoot } from '../../../model/mesh/connect-ca.ts'
import { ZERO_TIME } from '../../../model/time.ts'
import { rootsAndConfig } from '../../store/mesh/connect-ca.ts'
import { refused, requirePermission } from '../errors.ts'
import type { MethodTable } from '../table.ts'

export const connectCaMethods = {
  'ConnectCA.Roots': {
    kind: 'read',
    skipToken: true,
    run(txn) {
      const { Index, roots, config } = rootsAndConfig(txn)
      if (config === undefined || roots.length === 0) throw refused('CA has not finished initializing')
      return {
        Index,
        ActiveRootID: roots.find(({ Active }) => Active)?.ID ?? '',
        TrustDomain: `${config.ClusterID.toLowerCase()}.consul`,
        Roots: roots.map(withoutKeys),
      }
    },
  },

  'ConnectCA.ConfigurationGet': {
    kind: 'read',
    run(txn, _args, authorizer) {
      // Requires write permission because the provider configuration contains secrets.
      requirePermission(authorizer, 'operator', 'write', '')
      const { config } = rootsAndConfig(txn)
      if (config === undefined) throw refused('CA has not finished initializing')
      return config
    },
  },

  'ConnectCA.Sign': { kind: 'handler' },
  'ConnectCA.SignIntermediate': { kind: 'handler' },
  'ConnectCA.ConfigurationSet': { kind: 'handler' },
  'AutoEncrypt.Sign': { kind: 'handler' },
  'AutoConfig.InitialConfiguration': { kind: 'handler' },
} satisfies Partial<MethodTable>

/** Replaces the CA's read methods when Connect is disabled. */
export const connectDisabledMethods: Pick<MethodTable, 'ConnectCA.Roots' | 'ConnectCA.ConfigurationGet'> = {
  'ConnectCA.Roots': { kind: 'read', run: throwConnectDisabled },
  'ConnectCA.ConfigurationGet': { kind: 'read', run: throwConnectDisabled },
}

export function throwConnectDisabled(): never {
  throw refused('Connect must be enabled in order to use this endpoint', 'mesh-disabled')
}

function withoutKeys(root: CaRoot): CaRoot {
  return { ...root, SigningCert: '', SigningKey: '', RotatedOutAt: ZERO_TIME }
}
