name: envoy.filters.network.rbac
typed_config:
  "@type": envoy.extensions.filters.network.rbac.v3.RBAC
  stat_prefix: connect_authz
  rules:
    action: DENY
    policies:
      consul-intentions-layer4:
        principals:
          - not_id:
              authenticated:
                principal_name:
                  safe_regex:
                    regex: ^spiffe://TD/ns/default/dc/[^/]+/svc/web\.v1$
          - authenticated:
              principal_name:
                prefix: spiffe://TD/gateway/mesh/dc/
        permissions:
          - any: true
