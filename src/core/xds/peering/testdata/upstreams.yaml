clusters:
  - name: local_app
    type: STATIC
    connect_timeout: 5s
    load_assignment:
      cluster_name: local_app
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 127.0.0.1
                    port_value: 0
  - name: api.default.east.external.east.consul
    connect_timeout: 5s
    outlier_detection:
      max_ejection_percent: 99
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options: {}
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: api.default.default.west.external.east.consul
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
                    exact: spiffe://east.consul/ns/default/dc/dc1/svc/api
            validation_context_sds_secret_config:
              name: roots:peer:east
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: down.default.east.external.east.consul
    connect_timeout: 5s
    outlier_detection:
      max_ejection_percent: 99
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: down.default.default.west.external.east.consul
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
                    exact: spiffe://east.consul/ns/default/dc/dc1/svc/down
            validation_context_sds_secret_config:
              name: roots:peer:east
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: failover-target~0~store.default.dc1.internal.TD
    alt_stat_name: failover-target~0~store.default.dc1.internal.TD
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
        sni: store.default.dc1.internal.TD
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
                    exact: spiffe://TD/ns/default/dc/dc1/svc/store
            validation_context_sds_secret_config:
              name: roots
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: named.default.east.external.east.consul
    connect_timeout: 5s
    outlier_detection:
      max_ejection_percent: 99
    type: LOGICAL_DNS
    dns_lookup_family: V4_PREFERRED
    load_assignment:
      cluster_name: named.default.east.external.east.consul
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: gateway.east.example
                    port_value: 443
              health_status: HEALTHY
              load_balancing_weight: 1
    common_lb_config:
      healthy_panic_threshold: {}
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: named.default.default.west.external.east.consul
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
                    exact: spiffe://east.consul/ns/default/dc/dc1/svc/named
            validation_context_sds_secret_config:
              name: roots:peer:east
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: failover-target~1~store.default.dc1.internal.TD
    alt_stat_name: failover-target~1~store.default.dc1.internal.TD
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
        sni: v1.db.default.dc1.internal.TD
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
                    exact: spiffe://TD/ns/default/dc/dc1/svc/db
            validation_context_sds_secret_config:
              name: roots
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: failover-target~2~store.default.dc1.internal.TD
    alt_stat_name: failover-target~2~store.default.dc1.internal.TD
    connect_timeout: 5s
    outlier_detection: {}
    type: EDS
    eds_cluster_config:
      eds_config:
        ads: {}
        resource_api_version: V3
    common_lb_config:
      healthy_panic_threshold: {}
    transport_socket:
      name: tls
      typed_config:
        "@type": envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
        sni: db.default.default.west.external.east.consul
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
                    exact: spiffe://east.consul/ns/default/dc/dc1/svc/db
            validation_context_sds_secret_config:
              name: roots:peer:east
              sds_config:
                ads: {}
                resource_api_version: V3
  - name: store.default.dc1.internal.TD
    alt_stat_name: store.default.dc1.internal.TD
    connect_timeout: 5s
    lb_policy: CLUSTER_PROVIDED
    cluster_type:
      name: envoy.clusters.aggregate
      typed_config:
        "@type": envoy.extensions.clusters.aggregate.v3.ClusterConfig
        clusters:
          - failover-target~0~store.default.dc1.internal.TD
          - failover-target~1~store.default.dc1.internal.TD
          - failover-target~2~store.default.dc1.internal.TD
routes:
  - name: api?peer=east
    virtual_hosts:
      - name: api?peer=east
        domains:
          - "*"
        routes:
          - match:
              prefix: /
            route:
              cluster: api.default.east.external.east.consul
    validate_clusters: true
endpoints:
  - cluster_name: api.default.east.external.east.consul
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 198.51.100.1
                  port_value: 443
            health_status: HEALTHY
            load_balancing_weight: 1
  - cluster_name: down.default.east.external.east.consul
    endpoints:
      - lb_endpoints:
          - endpoint:
              address:
                socket_address:
                  address: 10.0.0.1
                  port_value: 8443
            health_status: UNHEALTHY
            load_balancing_weight: 1
  - cluster_name: failover-target~0~store.default.dc1.internal.TD
    endpoints:
      - lb_endpoints: []
  - cluster_name: failover-target~1~store.default.dc1.internal.TD
    endpoints:
      - lb_endpoints: []
  - cluster_name: failover-target~2~store.default.dc1.internal.TD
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
          CERTIFICATE of web
      private_key:
        inline_string: |
          KEY of web
  - name: roots:peer:east
    validation_context:
      trusted_ca:
        inline_string: |
          ROOT of east
listeners:
  - name: api?peer=east:127.0.0.1:9000
    address:
      socket_address:
        address: 127.0.0.1
        port_value: 9000
    traffic_direction: OUTBOUND
    filter_chains:
      - filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: upstream_peered.api.default.east
              rds:
                route_config_name: api?peer=east
                config_source:
                  ads: {}
                  resource_api_version: V3
              http_filters:
                - name: envoy.filters.http.grpc_stats
                  typed_config:
                    "@type": envoy.extensions.filters.http.grpc_stats.v3.FilterConfig
                    stats_for_all_methods: true
                - name: envoy.filters.http.grpc_http1_bridge
                  typed_config:
                    "@type": envoy.extensions.filters.http.grpc_http1_bridge.v3.Config
                - name: envoy.filters.http.router
                  typed_config:
                    "@type": envoy.extensions.filters.http.router.v3.Router
              tracing:
                random_sampling: {}
              upgrade_configs:
                - upgrade_type: websocket
              http2_protocol_options: {}
  - name: down?peer=east:127.0.0.1:9001
    address:
      socket_address:
        address: 127.0.0.1
        port_value: 9001
    traffic_direction: OUTBOUND
    filter_chains:
      - filters:
          - name: envoy.filters.network.tcp_proxy
            typed_config:
              "@type": envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy
              stat_prefix: upstream_peered.down.default.east
              cluster: down.default.east.external.east.consul
