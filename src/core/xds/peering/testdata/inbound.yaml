listeners:
  - name: public_listener:0.0.0.0:21000
    address:
      socket_address:
        address: 0.0.0.0
        port_value: 21000
    traffic_direction: INBOUND
    listener_filters:
      - name: envoy.filters.listener.tls_inspector
        typed_config:
          "@type": envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector
    filter_chains:
      - filters:
          - name: envoy.filters.network.rbac
            typed_config:
              "@type": envoy.extensions.filters.network.rbac.v3.RBAC
              stat_prefix: connect_authz
              rules:
                action: ALLOW
                policies:
                  consul-intentions-layer4:
                    principals:
                      - authenticated:
                          principal_name:
                            safe_regex:
                              regex: ^spiffe://TD/ns/default/dc/[^/]+/svc/local$
                    permissions:
                      - any: true
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: public_listener
              cluster: local_app
        transport_socket:
          name: tls
          typed_config:
            "@type": envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
            require_client_certificate: true
            common_tls_context:
              tls_certificate_sds_secret_configs:
                - name: leaf
                  sds_config:
                    ads: {}
                    resource_api_version: V3
              validation_context_sds_secret_config:
                name: roots
                sds_config:
                  ads: {}
                  resource_api_version: V3
      - filters:
          - name: envoy.filters.network.rbac
            typed_config:
              "@type": envoy.extensions.filters.network.rbac.v3.RBAC
              stat_prefix: connect_authz
              rules:
                action: ALLOW
                policies:
                  consul-intentions-layer4:
                    principals:
                      - authenticated:
                          principal_name:
                            safe_regex:
                              regex: ^spiffe://east\.consul/ns/default/dc/[^/]+/svc/web$
                    permissions:
                      - any: true
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: public_listener
              cluster: local_app
        filter_chain_match:
          server_names:
            - "*.default.default.east.external.TD"
        transport_socket:
          name: tls
          typed_config:
            "@type": envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
            require_client_certificate: true
            common_tls_context:
              tls_certificate_sds_secret_configs:
                - name: leaf
                  sds_config:
                    ads: {}
                    resource_api_version: V3
              validation_context_sds_secret_config:
                name: callers:peer:east
                sds_config:
                  ads: {}
                  resource_api_version: V3
      - filters:
          - name: envoy.filters.network.rbac
            typed_config:
              "@type": envoy.extensions.filters.network.rbac.v3.RBAC
              stat_prefix: connect_authz
              rules:
                action: ALLOW
                policies: {}
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: public_listener
              cluster: local_app
        filter_chain_match:
          server_names:
            - "*.default.default.north.external.TD"
        transport_socket:
          name: tls
          typed_config:
            "@type": envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
            require_client_certificate: true
            common_tls_context:
              tls_certificate_sds_secret_configs:
                - name: leaf
                  sds_config:
                    ads: {}
                    resource_api_version: V3
              validation_context_sds_secret_config:
                name: callers:peer:north
                sds_config:
                  ads: {}
                  resource_api_version: V3
secrets:
  - name: roots
    validation_context:
      trusted_ca:
        inline_string: |
          ROOT
  - name: leaf
    tls_certificate:
      certificate_chain:
        inline_string: |
          CERTIFICATE of db
      private_key:
        inline_string: |
          KEY of db
  - name: callers:peer:east
    validation_context:
      match_typed_subject_alt_names:
        - san_type: URI
          matcher:
            prefix: spiffe://east.consul/ns/
      custom_validator_config:
        name: envoy.tls.cert_validator.spiffe
        typed_config:
          "@type": envoy.extensions.transport_sockets.tls.v3.SPIFFECertValidatorConfig
          trust_domains:
            - name: east.consul
              trust_bundle:
                inline_string: |
                  ROOT of east
  - name: callers:peer:north
    validation_context:
      match_typed_subject_alt_names:
        - san_type: URI
          matcher:
            prefix: spiffe://north.consul/ns/
      custom_validator_config:
        name: envoy.tls.cert_validator.spiffe
        typed_config:
          "@type": envoy.extensions.transport_sockets.tls.v3.SPIFFECertValidatorConfig
          trust_domains:
            - name: north.consul
              trust_bundle:
                inline_string: |
                  ROOT of north
