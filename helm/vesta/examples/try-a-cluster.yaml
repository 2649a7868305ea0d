# A cluster to try, with a PostgreSQL pod of its own.
domain: example.com

postgresql:
  throwaway: {enabled: true}
