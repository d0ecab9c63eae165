--
-- PostgreSQL database dump
--

\restrict GXcTnFCADDcvv86ElnYs1mnUbtqeZHJ5DpEHAilOjvoC7kgADo3gW4TOn54oR8O

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: piko_format; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_format (
    format integer NOT NULL
);

ALTER TABLE ONLY public.piko_format REPLICA IDENTITY FULL;


--
-- Name: piko_head; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_head (
    revision bigint NOT NULL,
    since_ms bigint
);

ALTER TABLE ONLY public.piko_head REPLICA IDENTITY FULL;


--
-- Name: piko_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_records (
    id bytea NOT NULL,
    kind text NOT NULL,
    revision bigint NOT NULL,
    kept_until_ms bigint,
    record text NOT NULL
);


--
-- Name: piko_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_usage (
    id text NOT NULL COLLATE pg_catalog."C",
    node_id text,
    since_ms bigint NOT NULL,
    open_at_ms bigint,
    weight numeric NOT NULL,
    bucket text NOT NULL
);


--
-- Data for Name: piko_format; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_format VALUES (1);


--
-- Data for Name: piko_head; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_head VALUES (29, 1798310314800);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 1, NULL, '{"kind":"tenant","key":"acme","counter":1798310315375,"nodeId":"n1","value":{"sinceMs":1798310315375,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"c883b33b-3c27-4612-9efa-760d7ac1a8f6"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 2, 1800902315664, '{"kind":"tenant","key":"gone","counter":1798310315664,"nodeId":"n1","keptUntilMs":1800902315664}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 3, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1798310315748,"nodeId":"n1","value":{"sinceMs":1798310315748}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 4, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1798310352403,"nodeId":"n1","value":{"sinceMs":1798310352403}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 5, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1798310352500,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 6, 1798313915897, '{"kind":"block","key":"shop","counter":1798310315898,"nodeId":"n1","value":{"sinceMs":1798310315897,"reason":"abuse"},"expiresAtMs":1798313915897,"keptUntilMs":1798313915897}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 7, 1798313915967, '{"kind":"block","key":"blog","counter":1798310315967,"nodeId":"n1","value":{"sinceMs":1798310315967},"expiresAtMs":1798313915967,"keptUntilMs":1798313915967}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 8, 1798314216039, '{"kind":"capture","key":"wiki","counter":1798310316039,"nodeId":"n1","value":{"id":"fa25eb46-0c24-45c4-a2dd-8f0b9faaba99","sinceMs":1798310316039,"untilMs":1798310616039},"expiresAtMs":1798314216039,"keptUntilMs":1798314216039}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 9, 1829846316121, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1798310316121,"nodeId":"n1","value":{"sinceMs":1798310316121,"weight":7,"priority":1},"expiresAtMs":1829846316121,"keptUntilMs":1829846316121}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 10, NULL, '{"kind":"service","key":"db","counter":1798310316196,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1798310316196}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 11, NULL, '{"kind":"access-rule","key":"docs","counter":1798310316257,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x246908717af69b8af75dbb42f5c668cbf183bea98a3aad0bf5e168db84dcee87', 'agent-signing-key', 12, NULL, '{"kind":"agent-signing-key","key":"5234de250f75d6fd","counter":1798310316359,"nodeId":"n1","value":{"secret":"1zsBhps9ruq4Iv1rg2m5YN7vrGaisZd73jE9s157koc","createdAtMs":1798310316358}}');
INSERT INTO public.piko_records VALUES ('\x263524465afaa5d3ca4aa3e4d06a48d78360941ddc870599bb890389c5ecfe2b', 'join-key', 13, 1799001516346, '{"kind":"join-key","key":"51d88e0c6d19d86e","counter":1798310316399,"nodeId":"n1","value":{"hash":"51d88e0c6d19d86e3a99e0e2d7973c1039b0ef22cd95221474f0ba123c61cae0","names":"pump-*","listen":["{name}","{name}--*"],"uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1798310316346,"endsAtMs":1798396716346},"expiresAtMs":1799001516346,"keptUntilMs":1799001516346}');
INSERT INTO public.piko_records VALUES ('\x96500283cfd1c0a50f245ad53aa83863b080481320aed20fcebd5ccb60714c29', 'join-key', 14, 1799001516443, '{"kind":"join-key","key":"0608b122f5367c74","counter":1798310316443,"nodeId":"n1","value":{"hash":"0608b122f5367c7469ea91d8d15ec36b58f73969737c07cbdfe8089e67fef884","names":"till-1","listen":["{name}-*"],"uses":1,"tenantId":"acme","labels":{},"needsApproval":false,"tenantIncarnation":"c883b33b-3c27-4612-9efa-760d7ac1a8f6","createdAtMs":1798310316443,"endsAtMs":1798396716443},"expiresAtMs":1799001516443,"keptUntilMs":1799001516443}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 15, NULL, '{"kind":"agent","key":"pump-5","counter":1798310337583,"nodeId":"n1","value":{"publicKey":"HQrjnnAL5vVlbXTHQZS_kwMAyu4Ggkc-OVrBg0ZUG1I","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*"],"joinKeyId":"51d88e0c6d19d86e","enrolledAtMs":1798310337493}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 16, NULL, '{"kind":"agent","key":"pump-3","counter":1798310337727,"nodeId":"n1","value":{"publicKey":"AZyt0DYZYdcg3rREtojOrnviZDh1iCSjzYmooCtyVK0","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*"],"joinKeyId":"51d88e0c6d19d86e","enrolledAtMs":1798310325063}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 17, 1800902337888, '{"kind":"agent","key":"pump-4","counter":1798310337888,"nodeId":"n1","keptUntilMs":1800902337888}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 18, NULL, '{"kind":"agent","key":"pump-1","counter":1798310342245,"nodeId":"n1","value":{"publicKey":"ZHNgj6ZHWuXbgzKlBLMuqm2M0_gkwSnWAybhEofW4b8","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*"],"joinKeyId":"51d88e0c6d19d86e","enrolledAtMs":1798310342151}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 19, NULL, '{"kind":"agent","key":"pump-2","counter":1798310352561,"nodeId":"n1","value":{"publicKey":"XwIzS3KxumhcTjumHfeG2wcHBe-Zhc10_Hez_au2zFQ","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*"],"joinKeyId":"51d88e0c6d19d86e","enrolledAtMs":1798310320226}}');
INSERT INTO public.piko_records VALUES ('\x14b992e59982044d0f5f735257f3b445be37dbd1cac1ed71a298017af22666e1', 'cleared-agent', 20, 1798483116346, '{"kind":"cleared-agent","key":"pump-4 1798310330930 7LREpA_KwQdSmwe-omUNGbTZtpMVZwgKSH1cTYAJWq0","counter":1798310337851,"nodeId":"n1","value":{"joinKeyId":"51d88e0c6d19d86e"},"expiresAtMs":1798483116346,"keptUntilMs":1798483116346}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 21, 1798313942151, '{"kind":"enrollment-ledger","key":"last","counter":1798310342151,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"ZHNgj6ZHWuXbgzKlBLMuqm2M0_gkwSnWAybhEofW4b8","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*"],"joinKeyId":"51d88e0c6d19d86e","enrolledAtMs":1798310342151},"address":"127.0.0.1"}]},"expiresAtMs":1798313942151,"keptUntilMs":1798313942151}');
INSERT INTO public.piko_records VALUES ('\x5c9728b8d651bc0b2780dad100ca459ccba4d9f533bde075f58a2488145e9ede', 'acme-account', 22, NULL, '{"kind":"acme-account","key":"66ea1b84381b44fd0492f80723ad3764fbb8446189597ab2d31487f7a5e3725e","counter":1798310344300,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgBF8lU80Sg3xDaNfI\nyokjesNc7efxYNsEWtK4RtxJq2WhRANCAASMagxqb7ZgWAAZGuEE70VCyX6MXyvy\n6F7LK9QuHOjCS4Sj/2x+kAvSShjkMukZyUxpEnwvOPfu7v7k6MLmvX8S\n-----END PRIVATE KEY-----\n"}}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 23, 4951910346000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1798310347845,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBljCCATygAwIBAgIIO0H90cY+3MYwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSAzMDFkOTcwIBcNMjYxMjI2MTgzOTA3WhgP\nMjEyNjEyMDIxODM5MDZaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAASkAfha\nm8YIa/zqdk0XND+j6ODB0q30D2XM2nrlIQ1Kn/hWT/wOjMfzXmT/Kr3M8BL1NKDQ\nusdlfiOX/IdXdNw4o3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBQU70D8bTOppZiWuP3hpFjy\ncobXLTAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0gAMEUCIFAy9D8SbpYitKLGUK1bXXNhZu4yY6Ty1iEqZYnfKKvKAiEAw1rG9A4m\nfpDShMpxFvE5m+zGxeTb93RlMVKfGHl9Zsw=\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBtzCCAV6gAwIBAgIIZihhJQUQndIwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgMWRkMGE5MCAXDTI2MTIyNjE4MzgzMFoYDzIwNTYxMjI2\nMTgzODMwWjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDMwMWQ5\nNzBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABPv2Qvwg7Zt/MQk3uUCw9pzGqGRk\nu6vDlmsZXH9ewCXzBtOIw60oa1Mw9W5lh3HVl3LPD0FL1NCQb4iNdX7pEWejeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBQU70D8bTOppZiWuP3hpFjycobXLTAfBgNVHSMEGDAW\ngBSjwepv6ck4y9yGz2mVOyZ/yqz6+DAKBggqhkjOPQQDAgNHADBEAiBIS274CUob\nQ8aHSt/E9EkuDPqg9X5ypMvjUnlWrlN2BwIgP5jLndLKGE18cEB1cPx8esLeI2QH\nWRbWJ1KtukEzuMw=\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgIUqILH2ASVK5Pvjw\ngFGJiHvSY+LxXqERyLZ3zqsHgGahRANCAASkAfham8YIa/zqdk0XND+j6ODB0q30\nD2XM2nrlIQ1Kn/hWT/wOjMfzXmT/Kr3M8BL1NKDQusdlfiOX/IdXdNw4\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:34979/dir","notBeforeMs":1798310347000,"notAfterMs":4951910346000,"receivedMs":1798310347845},"expiresAtMs":4951910346000,"keptUntilMs":4951910346000}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 24, 4951910346000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1798310348484,"nodeId":"n1","value":{"directory":"https://127.0.0.1:34979/dir","admittedMs":1798310347881,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4951910346000,"failures":0,"askMs":1798331948484,"renewMs":3900674273723},"expiresAtMs":4951910346000,"keptUntilMs":4951910346000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 25, 1798915155813, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1798310356574,"nodeId":"n1","value":{"directory":"https://127.0.0.1:34979/dir","replacesMs":0,"admittedMs":1798310355813,"tenantId":"","failures":0,"challenge":"tls-alpn-01","orderUrl":"https://127.0.0.1:34979/my-order/VU_cbUn0n42D2blzcy_ZzPrCmnnt7eKcp0kU1snP0SI","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgZ2w7P3jXjCLDgydf\nfLdvp9dfyOc3uK1n0pqHNKBYPA6hRANCAARocYe1i1l//OKkOjg1afBgs02Zwwqp\nNb6gUz4IM6CTsE7e4fVDYo98CNr+EZ+r9J4Wrz6Z2NQdvfuHa6iy1sHt\n-----END PRIVATE KEY-----\n"},"expiresAtMs":1798915155813,"keptUntilMs":1798915155813}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 26, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1798310348592,"nodeId":"n1","value":{"atMs":1798310348539,"version":"0.3.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 27, 1798310956723, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1798310356723,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"Z3Vxz-Y-CIS5XXsrzZkgvpPXqigrdPZe06O4Pvz2kdk.TUeJR4_rss3JJSFCpCnbPwBJukNf5RHKkusXr4wBvhE"},"expiresAtMs":1798310956723,"keptUntilMs":1798310956723}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 28, 1798310945738, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1798310346591,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"G5ivS_8VHx038GSnOknMQ41x-9YEWAWzIDzBB8FIgiM.TUeJR4_rss3JJSFCpCnbPwBJukNf5RHKkusXr4wBvhE"},"expiresAtMs":1798310346591,"keptUntilMs":1798310945738}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 29, 1798396765807, '{"kind":"lease","key":"acme","counter":1798310355807,"nodeId":"n1","value":{"holder":"n1","untilMs":1798310365807},"expiresAtMs":1798396765807,"keptUntilMs":1798396765807}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2026-12-26T18.1977a3b778a6ced8', 'n1', 1798310351895, 1798310352239, 0, '{"sinceMs":1798310351895,"tenants":[],"openAtMs":1798310352239,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-26T18.a5ad56bf02c1c9ce', 'n1', 1798310314865, NULL, 5302, '{"sinceMs":1798310314865,"tenants":[["",[0,0,0,0,0],[["pump-1",[3,258,15,301,4725]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-26T18.f674c7c7a824f0eb', 'n1', 1798310362839, NULL, 0, '{"sinceMs":1798310362839,"tenants":[],"nodeId":"n1"}');


--
-- Name: piko_records piko_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_pkey PRIMARY KEY (id);


--
-- Name: piko_records piko_records_revision_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_revision_key UNIQUE (revision);


--
-- Name: piko_usage piko_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_usage
    ADD CONSTRAINT piko_usage_pkey PRIMARY KEY (id);


--
-- PostgreSQL database dump complete
--

\unrestrict GXcTnFCADDcvv86ElnYs1mnUbtqeZHJ5DpEHAilOjvoC7kgADo3gW4TOn54oR8O

