/** Configuration keys: scheduled backups on servers. The block is laid out like that of `consul snapshot agent`. */
import { SNAPSHOT_SERVICE } from '../../../model/cluster/backup.ts'
import { type Shape, struct } from '../input/shapes.ts'
import { duration, integer, ofType, string } from './key.ts'

export const BACKUP_DEFAULTS = { interval: '1h', retain: 30, service: SNAPSHOT_SERVICE }

export const LOCAL_STORAGE = struct({ string: 'path' })
export const AWS_STORAGE = struct({
  string: `access_key_id secret_access_key session_token iam_endpoint role_arn role_session_name web_identity_token_file
    sts_endpoint s3_region s3_bucket s3_key_prefix s3_endpoint s3_static_snapshot_name s3_kms_key`,
  bool: 's3_server_side_encryption s3_force_path_style s3_enable_kms',
})
const listOf = (of: Shape): Shape => ({ kind: 'list', of })
export const BACKUP_DESTINATIONS = struct(
  {},
  {
    local_storage: listOf(LOCAL_STORAGE),
    aws_storage: listOf(AWS_STORAGE),
    azure_blob_storage: listOf('object'),
    google_storage: listOf('object'),
    // Second names, which the manual shows.
    local: listOf(LOCAL_STORAGE),
    aws_s3: listOf(AWS_STORAGE),
    azure_blob: listOf('object'),
  },
)

const BLOCK = 'proconsul.snapshot_agent'
const RELOAD = { reload: 'backup' } as const
const block = (shape: Shape) => ofType('object', shape)

export const BACKUP_KEYS = [
  duration(`${BLOCK}.snapshot.interval`, 'Time between the [scheduled backups](../guides/backups.md) of the servers.', {
    defaultText: `\`"${BACKUP_DEFAULTS.interval}"\``,
    ...RELOAD,
  }),
  integer(`${BLOCK}.snapshot.retain`, 'Number of backups to keep in each destination; 0 keeps all.', {
    defaultText: `\`${BACKUP_DEFAULTS.retain}\``,
    ...RELOAD,
  }),
  string(`${BLOCK}.snapshot.service`, 'Name of the service that has the health check of the backups.', {
    defaultText: `\`"${BACKUP_DEFAULTS.service}"\``,
    ...RELOAD,
  }),
  string(`${BLOCK}.snapshot.local_scratch_path`, 'Directory that holds a backup while it is uploaded.', {
    defaultText: "the system's temporary directory",
    ...RELOAD,
  }),
  string(`${BLOCK}.token`, 'ACL token that registers that service.', {
    defaultText: 'as for other services in configuration files',
    ...RELOAD,
  }),
  string(
    `${BLOCK}.encryption.key_file`,
    'File with the key that [encrypts backups](../guides/backups.md#encryption).',
    RELOAD,
  ),
  string(`${BLOCK}.local_storage.path`, 'Directory in which the leader stores backups.', RELOAD),
  block(AWS_STORAGE)(
    `${BLOCK}.aws_storage`,
    'The [S3 bucket](backups.md#s3) that stores backups, instead of a directory.',
    RELOAD,
  ),
  block(BACKUP_DESTINATIONS)(
    `${BLOCK}.backup_destinations`,
    '[Several destinations](backups.md#several-destinations) for each backup.',
    RELOAD,
  ),
  block('object')(`${BLOCK}.azure_blob_storage`, 'Azure Blob Storage is not supported as a destination.', RELOAD),
  block('object')(`${BLOCK}.google_storage`, 'Google Cloud Storage is not supported as a destination.', RELOAD),
]
