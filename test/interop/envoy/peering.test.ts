/** Mesh traffic between two peered Proconsul clusters. */
import { suite } from 'node:test'
import { NO_ENVOY } from '../../support/envoy.ts'
import { peeredMeshTests } from './peering.suite.ts'

suite('peered meshes', { skip: NO_ENVOY, timeout: 600_000 }, () => peeredMeshTests({ east: {}, west: {} }))
