/**
 * The newer APIs that the source uses where they exist. They may be undefined, so the type checker demands a fallback.
 * After changing this file, delete .cache/types: the incremental check does not notice.
 */
declare namespace NodeJS {
  interface Process {
    execve?(file: string, args: string[], env: ProcessEnv): never
    getBuiltinModule(
      id: 'node:module',
    ): typeof import('node:module') & { flushCompileCache?(): void; getCompileCacheDir?(): string | undefined }
    threadCpuUsage?(): CpuUsage
  }
}

declare module 'tls' {
  const getCACertificates: ((type: 'default' | 'system') => string[]) | undefined
}

declare module 'node:sqlite' {
  class DatabaseSync {
    constructor(path: string)
    exec(sql: string): void
    close(): void
  }
}
