/** Endpoint declarations: multiplexed event streams, profiles of the process, features and the OpenAPI document. */

import { FEATURES } from '../../../../model/features.ts'
import { SMALL_BODY } from '../../framework/body-limits.ts'
import { type Endpoint, NO_PERMISSION, type Route, requires } from '../../framework/endpoint.ts'
import { jsonCompact } from '../../framework/exchange.ts'
import { followHandler } from './follow-many.ts'
import { openApiHandler } from './openapi.ts'
import { profiler } from './profiler.ts'

/** @param routes called on the first request, because the route table contains this endpoint */
export function followEndpoint(routes: () => readonly Route[]): Endpoint {
  return {
    path: '/v1/follow',
    handler: followHandler(routes),
    streaming: true,
    methods: {
      GET: {
        summary: 'Follow several reads in one stream of server-sent events',
        // Each read is authorized separately.
        permission: NO_PERMISSION,
        parameters: ['url', 'after'],
        response: 'text',
      },
    },
  }
}

export const PROFILER_ENDPOINTS: readonly Endpoint[] = [
  {
    path: '/debug/pprof/{name}',
    handler: profiler,
    anyMethod: true,
    methods: {
      GET: {
        summary: 'Get a profile by name (heap, allocs, goroutine), or the list of profiles',
        permission: requires('operator:read'),
        parameters: ['debug', 'seconds'],
        response: ['binary', 'text', 'html'],
      },
    },
  },
  {
    path: '/debug/pprof/cmdline',
    handler: profiler,
    anyMethod: true,
    methods: {
      GET: {
        summary: 'Read the command line of the process',
        permission: requires('operator:read'),
        response: 'text',
      },
    },
  },
  {
    path: '/debug/pprof/profile',
    handler: profiler,
    anyMethod: true,
    methods: {
      GET: {
        summary: 'Record a CPU profile',
        permission: requires('operator:read'),
        parameters: ['seconds'],
        response: 'binary',
      },
    },
  },
  {
    path: '/debug/pprof/symbol',
    handler: profiler,
    bodyLimit: SMALL_BODY,
    anyMethod: true,
    methods: {
      POST: {
        summary: 'Look up symbols (always reports none)',
        permission: requires('operator:read'),
        body: 'text',
        response: 'text',
      },
    },
  },
  {
    path: '/debug/pprof/trace',
    handler: profiler,
    anyMethod: true,
    methods: {
      GET: {
        summary: 'Record an execution trace (not available: returns 501)',
        permission: requires('operator:read'),
        parameters: ['seconds'],
        response: 'binary',
      },
    },
  },
]

/** @param routes called on the first request, because the route table contains this endpoint */
export function openApiEndpoint(routes: () => readonly Route[]): Endpoint {
  return {
    path: '/v1/openapi.json',
    handler: openApiHandler(routes),
    methods: {
      GET: {
        summary: 'Read the OpenAPI document',
        permission: NO_PERMISSION,
        response: 'Anything',
      },
    },
  }
}

export const FEATURES_ENDPOINT: Endpoint = {
  path: '/v1/features',
  handler: (exchange) => jsonCompact(exchange, JSON.stringify({ Features: Object.keys(FEATURES) })),
  methods: {
    GET: {
      summary: 'List the features beyond Consul 1.16 that this agent knows',
      permission: NO_PERMISSION,
      response: 'Features',
    },
  },
}
