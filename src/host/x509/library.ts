/** Re-exports @peculiar/x509 after loading the polyfill that it requires. */
import 'reflect-metadata'

export * from '@peculiar/x509'
