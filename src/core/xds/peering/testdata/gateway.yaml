clusters:
  - name: server.dc1.peering.TD
    connect_timeout: 5s
    outlier_detection: {}
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
  - name: exported~db.default.dc1.internal.TD
    alt_stat_name: exported~db.default.dc1.internal.TD
    connect_timeout: 5s
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    outlier_detection: {}
  - name: exported~api.default.dc1.internal.TD
    alt_stat_name: exported~api.default.dc1.internal.TD
    connect_timeout: 5s
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    outlier_detection: {}
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: api.default.dc1.internal.TD
        common_tls_context:
          tls_certificate_sds_secret_configs:
            - name: leaf
              sds_config:
                ads: {}
                resource_api_version: V3
          combined_validation_context:
            default_validation_context:
              match_typed_subject_alt_names:
                - san_type: URI
                  matcher:
                    exact: spiffe://TD/ns/default/dc/dc1/svc/api
            validation_context_sds_secret_config:
              name: roots
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: server.dc1.peering.east.consul
    connect_timeout: 5s
    outlier_detection: {}
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
  - name: server.dc1.peering.north.consul
    connect_timeout: 5s
    outlier_detection: {}
    type: STRICT_DNS
    dns_lookup_family: V4_PREFERRED
    load_assignment:
      cluster_name: server.dc1.peering.north.consul
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: gateway.north.example
                    port_value: 443
  - name: far.default.default.west.external.east.consul
    connect_timeout: 5s
    outlier_detection: {}
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
listeners:
  - name: default:10.0.0.1:8443
    address:
      socket_address:
        address: 10.0.0.1
        port_value: 8443
    listener_filters:
      - name: envoy.filters.listener.tls_inspector
        typed_config:
          "@type": envoy.extensions.filters.listener.tls_inspector.v3.TlsInspector
    filter_chains:
      - filter_chain_match:
          server_names:
            - alias.default.default.east.external.TD
        filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_local_peered.alias.default.default.dc1
              cluster: exported~db.default.dc1.internal.TD
      - filter_chain_match:
          server_names:
            - alias.default.default.north.external.TD
        filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_local_peered.alias.default.default.dc1
              cluster: exported~db.default.dc1.internal.TD
      - filter_chain_match:
          server_names:
            - api.default.default.east.external.TD
        filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: mesh_gateway_local_peered.api.default.default.dc1
              rds:
                route_config_name: api
                config_source:
                  ads: {}
                  resource_api_version: V3
              http_filters:
                - name: envoy.filters.http.router
                  typed_config:
                    "@type": envoy.extensions.filters.http.router.v3.Router
              tracing:
                random_sampling: {}
              upgrade_configs:
                - upgrade_type: websocket
              forward_client_cert_details: SANITIZE_SET
              set_current_client_cert_details:
                cert: true
                chain: true
                uri: true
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
              alpn_protocols:
                - http/1.1
      - filter_chain_match:
          server_names:
            - exported~api.default.dc1.internal.TD
      - filter_chain_match:
          server_names:
            - server.dc1.peering.TD
        filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_local_peering_server.default.dc1
              cluster: server.dc1.peering.TD
      - filter_chain_match:
          server_names:
            - server.dc1.peering.east.consul
        filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_remote_peering_servers.server.dc1.peering.east.consul
              cluster: server.dc1.peering.east.consul
      - filter_chain_match:
          server_names:
            - server.dc1.peering.north.consul
        filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_remote_peering_servers.server.dc1.peering.north.consul
              cluster: server.dc1.peering.north.consul
      - filters:
          - name: envoy.filters.network.sni_cluster
            typed_config:
              "@type": envoy.extensions.filters.network.sni_cluster.v3.SniCluster
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: mesh_gateway_local.default
              cluster: ""
routes:
  - name: api
    virtual_hosts:
      - name: api
        domains:
          - "*"
        routes:
          - match:
              prefix: /
            route:
              cluster: exported~api.default.dc1.internal.TD
    validate_clusters: true
endpoints:
  - cluster_name: server.dc1.peering.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.0.11
                  port_value: 8503
            health_status: HEALTHY
  - cluster_name: exported~db.default.dc1.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.0.1
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: exported~api.default.dc1.internal.TD
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.0.1
                  port_value: 21000
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: server.dc1.peering.east.consul
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 443
  - cluster_name: far.default.default.west.external.east.consul
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 443
            health_status: HEALTHY
            load_balancing_weight: 1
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
          CERTIFICATE of 
      private_key:
        inline_string: |
          KEY of 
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
warnings:
  - "not routing service \"exported~api\": its name could be that of an exported service's cluster"
