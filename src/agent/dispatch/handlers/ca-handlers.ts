/** RPC handlers of the leader's Connect CA. Source: Consul's agent/consul/connect_ca_endpoint.go. */

import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import { throwConnectDisabled } from '../../../core/methods/mesh/connect-ca.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CaConfiguration, IssuedCert } from '../../../model/mesh/connect-ca.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Handlers } from '../routing.ts'

export interface LeaderCa {
  sign(request: string, authorizer: Authorizer): Promise<IssuedCert>
  signIntermediate(request: string): Promise<string>
  configure(requested: CaConfiguration, permit?: () => Promise<void>): Promise<void>
}

type CaHandlers = Pick<Handlers, Extract<keyof Handlers, `ConnectCA.${string}`>>

export interface CaHandlersDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter' | 'connect'>
  authorize: Authorize
  ca: LeaderCa
}

export function caHandlers({ config, authorize, ca }: CaHandlersDeps): CaHandlers {
  const { connect, datacenter, primaryDatacenter } = config
  return {
    async 'ConnectCA.Sign'({ CSR, Token }) {
      if (!connect.enabled) throwConnectDisabled()
      return ca.sign(CSR, await authorize(Token))
    },

    async 'ConnectCA.SignIntermediate'({ CSR, Token }) {
      if (!connect.enabled) throwConnectDisabled()
      if (datacenter !== primaryDatacenter) throw new ConsulError('refused', 'not the primary datacenter')
      requirePermission(await authorize(Token), 'operator', 'write', '')
      return ca.signIntermediate(CSR)
    },

    async 'ConnectCA.ConfigurationSet'({ Config, Token }) {
      if (!connect.enabled) throwConnectDisabled()
      const permit = async () => requirePermission(await authorize(Token), 'operator', 'write', '')
      await permit()
      if (Config === null) throw new ConsulError('refused', 'missing CA configuration')
      await ca.configure(Config, permit)
      return null
    },
  }
}
