/**
 * The flags of `consul snapshot agent`, as Consul Enterprise documents them, and the configuration key that each sets.
 */
import type { Flag } from '../command.ts'
import { boolFlag, intFlag, namedFlag, pairsFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'

const aws = (name: string, key: string, help: string) =>
  [`aws_storage.${key}`, stringFlag(`aws-${name}`, help)] as const
const awsSwitch = (name: string, key: string, help: string) =>
  [`aws_storage.${key}`, boolFlag(`aws-${name}`, help)] as const
const azure = (name: string) =>
  [`azure_blob_storage.${name}`, stringFlag(`azure-blob-${name}`, 'Azure Blob Storage is not supported.')] as const
const duration = (name: string, help: string) => namedFlag(name, 'duration', help)

const OWN: readonly (readonly [key: string, flag: Flag])[] = [
  ['snapshot.interval', duration('interval', 'Time between snapshots; 0 takes one and exits. Defaults to 1h.')],
  ['snapshot.retain', intFlag('retain', 'Number of snapshots to keep; 0 keeps all.', '30')],
  ['snapshot.lock_key', stringFlag('lock-key', 'Key of the lock that elects one agent.', '"consul-snapshot/lock"')],
  ['snapshot.max_failures', intFlag('max-failures', 'Consecutive failures after which the lock is given up.', '3')],
  ['snapshot.service', stringFlag('service', 'Name of the service that this agent registers.', '"consul-snapshot"')],
  [
    'snapshot.deregister_after',
    duration('deregister-after', 'Time after which a dead agent is deregistered; 0 never. Defaults to 72h.'),
  ],
  [
    'snapshot.local_scratch_path',
    stringFlag('local-scratch-path', "Directory for a snapshot during its upload. Defaults to the system's."),
  ],
  ['local_storage.path', stringFlag('local-path', 'Directory that stores the snapshots, unless S3 does.', '"."')],
  [
    'encryption.key_file',
    stringFlag('encryption-key-file', 'Encrypt snapshots with the first key of this file, from "consul keygen".'),
  ],
  ['log.level', stringFlag('log-level', 'Minimum log level: trace, debug, info, warn or error.', '"info"')],
  ['log.enable_syslog', boolFlag('syslog', 'Also send the log to syslog.')],
  ['log.syslog_facility', stringFlag('syslog-facility', 'Syslog facility used with -syslog.', '"LOCAL0"')],
  ['login.auth_method', stringFlag('login-auth-method', 'Log in with this auth method instead of using a token.')],
  ['login.bearer_token', stringFlag('login-bearer-token', 'Bearer token for the auth method.')],
  [
    'login.bearer_token_file',
    stringFlag('login-bearer-token-file', 'File with the bearer token. Takes precedence over -login-bearer-token.'),
  ],
  ['login.meta', pairsFlag('login-meta', 'Metadata of the token from the login, as key=value. May be repeated.')],
  aws('s3-bucket', 's3_bucket', 'S3 bucket that stores the snapshots, instead of -local-path.'),
  aws('s3-region', 's3_region', 'Region of the bucket. Required for S3.'),
  aws('s3-key-prefix', 's3_key_prefix', 'Prefix of the keys in the bucket. Defaults to "consul-snapshot".'),
  aws('s3-endpoint', 's3_endpoint', 'URL of an S3-compatible server. Environment variable: AWS_S3_ENDPOINT.'),
  aws('s3-static-snapshot-name', 's3_static_snapshot_name', 'Store every snapshot under this key, and delete none.'),
  awsSwitch('s3-force-path-style', 's3_force_path_style', 'Name the bucket in the path instead of the host name.'),
  awsSwitch('s3-server-side-encryption', 's3_server_side_encryption', 'Have S3 encrypt snapshots with its own keys.'),
  awsSwitch('s3-enable-kms', 's3_enable_kms', 'Have S3 encrypt snapshots with a KMS key.'),
  aws('s3-kms-key', 's3_kms_key', "The KMS key. Defaults to the account's key for S3."),
  aws('access-key-id', 'access_key_id', 'AWS access key ID. By default, credentials are found as by the AWS CLI.'),
  aws('secret-access-key', 'secret_access_key', 'AWS secret access key.'),
  aws('session-token', 'session_token', 'AWS session token.'),
  aws('role-arn', 'role_arn', 'IAM role to assume.'),
  aws('role-session-name', 'role_session_name', 'Session name for that role.'),
  aws('web-identity-token-file', 'web_identity_token_file', 'File with the web identity token that assumes the role.'),
  aws('sts-endpoint', 'sts_endpoint', 'URL of STS, for assuming the role.'),
  aws('iam-endpoint', 'iam_endpoint', 'Has no effect: IAM is never called.'),
  ...['account-name', 'account-key', 'container-name', 'environment'].map(azure),
  ['google_storage.bucket', stringFlag('gcs-bucket', 'Google Cloud Storage is not supported.')],
]

/** By flag name. */
export const FLAG_KEYS: Readonly<Record<string, string>> = {
  ...Object.fromEntries(OWN.map(([key, { name }]) => [name, key])),
  'http-addr': 'http_addr',
  token: 'token',
  'token-file': 'token_file',
  datacenter: 'datacenter',
  'ca-file': 'ca_file',
  'ca-path': 'ca_path',
  'client-cert': 'cert_file',
  'client-key': 'key_file',
  'tls-server-name': 'tls_server_name',
  stale: 'snapshot.stale',
}

export const FLAGS: readonly Flag[] = [
  ...HTTP_FLAGS,
  stringsFlag('config-file', 'JSON or HCL file with a snapshot_agent block. May be repeated.'),
  {
    ...stringsFlag('config-dir', 'Directory of such files, read in alphabetical order. May be repeated.'),
    as: 'config-file',
  },
  ...OWN.map(([, flag]) => flag),
]
