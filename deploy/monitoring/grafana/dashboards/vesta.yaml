apiVersion: 1
providers:
  - {name: vesta, folder: Vesta, type: file, options: {path: /etc/vesta/dashboards}}
