/** The interface of a place that stores backups, and the settings of each kind. */

export type Chunks = AsyncIterable<Uint8Array>

/** A verified backup that can be read repeatedly. */
export interface BackupFile {
  size: number
  sha256: Buffer
  md5: Buffer
  read(): Chunks
}

export interface Destination {
  /** The folder, or the bucket and prefix, for messages. */
  readonly label: string
  /** The one name under which every backup overwrites the previous one; "" if each has its own. */
  readonly staticName: string
  /**
   * Stores a copy atomically, and reads it back. Leaves nothing behind if it rejects, unless with `UnverifiedError`.
   * @param note a short text in base64url, for a destination with `noteOf`
   * @returns its location
   */
  store(name: string, file: BackupFile, note?: string): Promise<string>
  /** Where reading a file is expensive: the note that it was stored with, if any. */
  noteOf?(name: string): Promise<string | undefined>
  /** @returns the result of `use`, or undefined if the file does not exist */
  read<T>(name: string, use: (file: Chunks) => Promise<T>): Promise<T | undefined>
  /** The names of files that start with the prefix. */
  list(prefix: string): Promise<string[]>
  remove(name: string): Promise<void>
}

/** The destination accepted a copy and still has it, but it could not be verified. */
export class UnverifiedError extends Error {
  override name = 'UnverifiedError'
}

export const COPY_DIFFERS = 'the copy that was read back differs from what was written'

export interface FolderSettings {
  kind: 'folder'
  path: string
}

/** Strings are "" if unset. */
export interface S3Settings {
  kind: 's3'
  bucket: string
  region: string
  /** Without slashes at its ends. */
  prefix: string
  /** The whole key of every backup. */
  staticName: string
  endpoint: string
  pathStyle: boolean
  serverSideEncryption: '' | 'AES256' | 'aws:kms'
  kmsKey: string
  accessKeyId: string
  secretAccessKey: string
  sessionToken: string
  roleArn: string
  roleSessionName: string
  webIdentityTokenFile: string
  stsEndpoint: string
}
