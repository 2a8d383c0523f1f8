/** The `consul tls` command groups. The subcommands are in tls-ca.ts and tls-cert.ts. */
import { group } from '../command.ts'

export const commands = {
  tls: group(
    'consul tls <subcommand> <subcommand> [options]',
    `Creates a certificate authority (CA) for a cluster, and certificates for its agents.

    $ consul tls ca create
    $ consul tls cert create -server
    $ consul tls cert create -client

Each subcommand has its own help.`,
  ),
  'tls ca': group(
    'consul tls ca <subcommand> [options] filename-prefix',
    `Creates the certificate authority (CA) of a cluster.

    $ consul tls ca create`,
  ),
  'tls cert': group(
    'consul tls cert <subcommand> [options] [filename-prefix]',
    `Creates certificates for the agents of a cluster.

    $ consul tls cert create -server
    $ consul tls cert create -client`,
  ),
}
