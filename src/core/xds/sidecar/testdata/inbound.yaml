clusters:
  - name: local_app
    type: STATIC
    connect_timeout: 1.5s
    load_assignment:
      cluster_name: local_app
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 127.0.0.1
                    port_value: 8080
    circuit_breakers:
      thresholds:
        - max_connections: 10
  - name: exposed_cluster_9102
    type: STATIC
    connect_timeout: 1.5s
    load_assignment:
      cluster_name: exposed_cluster_9102
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 127.0.0.1
                    port_value: 9102
    circuit_breakers:
      thresholds:
        - max_connections: 10
  - name: exposed_cluster_8080
    type: STATIC
    connect_timeout: 1.5s
    load_assignment:
      cluster_name: exposed_cluster_8080
      endpoints:
        - lb_endpoints:
            - endpoint:
                address:
                  socket_address:
                    address: 127.0.0.1
                    port_value: 8080
    typed_extension_protocol_options:
      envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
        "@type": envoy.extensions.upstreams.http.v3.HttpProtocolOptions
        explicit_http_config:
          http2_protocol_options: {}
    circuit_breakers:
      thresholds:
        - max_connections: 10
listeners:
  - name: public_listener:10.0.0.2:22000
    address:
      socket_address:
        address: 10.0.0.2
        port_value: 22000
    traffic_direction: INBOUND
    access_log:
      - name: Consul Listener Log
        filter:
          response_flag_filter:
            flags:
              - NR
        typed_config:
          "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
          log_format:
            text_format_source:
              inline_string: |
                %START_TIME%
    connection_balance_config:
      exact_balance: {}
    filter_chains:
      - filters:
          - name: envoy.filters.network.connection_limit
            typed_config:
              "@type": envoy.extensions.filters.network.connection_limit.v3.ConnectionLimit
              stat_prefix: inbound_connection_limit
              max_connections: 10
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: public_listener
              route_config:
                name: public_listener
                virtual_hosts:
                  - name: public_listener
                    domains:
                      - "*"
                    routes:
                      - match:
                          prefix: /
                        route:
                          cluster: local_app
                          timeout: 2s
                          idle_timeout: 0s
              http_filters:
                - consul.intentions.headers
                - envoy.filters.http.jwt_authn
                - envoy.filters.http.rbac
                - name: envoy.filters.http.router
                  typed_config:
                    "@type": envoy.extensions.filters.http.router.v3.Router
              tracing:
                random_sampling: {}
              upgrade_configs:
                - upgrade_type: websocket
              access_log:
                - name: Consul Listener Filter Log
                  typed_config:
                    "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
                    log_format:
                      text_format_source:
                        inline_string: |
                          %START_TIME%
        transport_socket:
          name: tls
          typed_config:
            "@type": envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
            require_client_certificate: true
            common_tls_context:
              tls_params:
                tls_minimum_protocol_version: TLSv1_2
                cipher_suites:
                  - ECDHE-ECDSA-AES128-GCM-SHA256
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
              alpn_protocols:
                - http/1.1
  - name: exposed_path_metrics:10.0.0.2:20200
    address:
      socket_address:
        address: 10.0.0.2
        port_value: 20200
    traffic_direction: INBOUND
    access_log:
      - name: Consul Listener Log
        filter:
          response_flag_filter:
            flags:
              - NR
        typed_config:
          "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
          log_format:
            text_format_source:
              inline_string: |
                %START_TIME%
    filter_chains:
      - filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: exposed_path_filter_metrics_20200
              route_config:
                name: exposed_path_filter_metrics_20200
                virtual_hosts:
                  - name: exposed_path_filter_metrics_20200
                    domains:
                      - "*"
                    routes:
                      - match:
                          path: /metrics
                        route:
                          cluster: exposed_cluster_9102
              http_filters:
                - name: envoy.filters.http.router
                  typed_config:
                    "@type": envoy.extensions.filters.http.router.v3.Router
              tracing:
                random_sampling: {}
              upgrade_configs:
                - upgrade_type: websocket
              access_log:
                - name: Consul Listener Filter Log
                  typed_config:
                    "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
                    log_format:
                      text_format_source:
                        inline_string: |
                          %START_TIME%
  - name: exposed_path_grpchealthv1HealthCheck:10.0.0.2:21500
    address:
      socket_address:
        address: 10.0.0.2
        port_value: 21500
    traffic_direction: INBOUND
    access_log:
      - name: Consul Listener Log
        filter:
          response_flag_filter:
            flags:
              - NR
        typed_config:
          "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
          log_format:
            text_format_source:
              inline_string: |
                %START_TIME%
    filter_chains:
      - filter_chain_match:
          source_prefix_ranges:
            - address_prefix: 127.0.0.1
              prefix_len: 8
            - address_prefix: 10.0.0.1
              prefix_len: 32
        filters:
          - name: envoy.filters.network.http_connection_manager
            typed_config:
              "@type": envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: exposed_path_filter_grpchealthv1HealthCheck_21500
              route_config:
                name: exposed_path_filter_grpchealthv1HealthCheck_21500
                virtual_hosts:
                  - name: exposed_path_filter_grpchealthv1HealthCheck_21500
                    domains:
                      - "*"
                    routes:
                      - match:
                          path: /grpc.health.v1.Health/Check
                        route:
                          cluster: exposed_cluster_8080
              http_filters:
                - name: envoy.filters.http.router
                  typed_config:
                    "@type": envoy.extensions.filters.http.router.v3.Router
              tracing:
                random_sampling: {}
              upgrade_configs:
                - upgrade_type: websocket
              http2_protocol_options: {}
              access_log:
                - name: Consul Listener Filter Log
                  typed_config:
                    "@type": envoy.extensions.access_loggers.stream.v3.StderrAccessLog
                    log_format:
                      text_format_source:
                        inline_string: |
                          %START_TIME%
