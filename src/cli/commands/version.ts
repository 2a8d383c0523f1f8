/**
 * `consul version`. Tools parse the first lines, which give the Consul version that we are compatible with. Proconsul's
 * own version follows.
 */
import { BUILD_DATE, CONSUL_API_VERSION, PROCONSUL_VERSION } from '../../agent/config/version.ts'
import { command, fail } from '../command.ts'

const PROTOCOL = { Default: 2, Min: 2, Max: 3 }

const version = command({
  usage: 'consul version [options]',
  about: `Prints the compatible Consul version and the Proconsul version.`,
  flags: [{ name: 'format', kind: 'string', initial: '"pretty"', help: 'Output format {pretty|json}' }],
  async run(io, { format = 'pretty' }) {
    if (format === 'json') {
      const info = {
        Version: CONSUL_API_VERSION,
        Revision: '',
        Prerelease: '',
        BuildDate: BUILD_DATE,
        Proconsul: PROCONSUL_VERSION,
        RPC: PROTOCOL,
      }
      io.out(JSON.stringify(info, null, 3))
    } else if (format === 'pretty') {
      const { Default, Min, Max } = PROTOCOL
      io.out(
        `Consul v${CONSUL_API_VERSION}\n` +
          `Build Date ${BUILD_DATE}\n` +
          `Protocol ${Default} spoken by default, understands ${Min} to ${Max} (agent will automatically use protocol >${Default} when speaking to compatible agents)\n` +
          `Proconsul v${PROCONSUL_VERSION}\n`,
      )
    } else {
      return fail(io, `Unknown format: ${format}`)
    }
    return 0
  },
})

export const commands = { version }
